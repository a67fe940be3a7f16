//! `dibs campaign missing-rows`

use dibs_api::{
    campaigns::CampaignState,
    claims::Rank,
    table_rows::{DecideMissingRows, DecidedRows, RowDecision},
};
use serde_json::json;

use super::fetch_all;
use crate::cli::{
    api_client::{ApiClient, encode_segment},
    confirm::Confirm,
    outcome::Refused,
    output::print_body,
};

const INSERT_WARNING: &str = "A row that you have used and archived, deleted on purpose or moved to another member becomes a usable coupon again.";

/// Insert the rows that your coupon table lacks, or leave them out. Both also cancel the usable rows of
/// cancelled coupons. Without a decision, it counts them
#[derive(clap::Args)]
pub(crate) struct MissingRowsArgs {
    /// ID of the campaign
    #[arg(required_unless_present = "all")]
    id: Option<String>,
    /// All campaigns
    #[arg(long, conflicts_with = "id")]
    all: bool,
    /// Insert every missing row. One that you have used and then deleted becomes usable again
    #[arg(long, conflicts_with = "leave_out")]
    insert: bool,
    /// Accept that the rows which a rebuild of the ledger has not found stay missing
    #[arg(long)]
    leave_out: bool,
    /// Fail unless every winner has a row
    #[arg(long, conflicts_with_all = ["all", "insert", "leave_out", "dry_run"])]
    check: bool,
    /// Insert only the row of this coupon
    #[arg(long, requires = "insert", conflicts_with = "all")]
    rank: Option<u32>,
    /// Show how many rows it concerns, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: Confirm,
}

pub(super) fn run(args: &MissingRowsArgs, api: &ApiClient) -> anyhow::Result<()> {
    let decision = match (args.insert, args.leave_out) {
        (true, _) => RowDecision::Insert,
        (_, true) => RowDecision::LeaveOut,
        _ if args.check => return check(args, api),
        _ => return count(args, api),
    };
    let verb = if args.insert { "insert" } else { "leave out" };

    if args.dry_run {
        let predicted = args.decide(&api.for_dry_run(), decision)?;
        return print_body(api, &json!(predicted), |_| {
            format!(
                "Rows to {verb}: {}.{}{}\n",
                predicted.rows,
                describe_marked(&predicted, "to mark"),
                describe_rejected(&predicted)
            )
        });
    }
    if args.insert {
        args.confirm.ask(|| {
            let rows = args.decide(&api.for_dry_run(), decision)?.rows;
            Ok(format!("Rows to insert: {rows}. {INSERT_WARNING} Go on?"))
        })?;
    }

    let result = args.decide(api, decision)?;
    let done = if args.insert { "inserted" } else { "left out" };
    print_body(api, &json!(result), |_| {
        format!("Rows {done}: {}.{}\n", result.rows, describe_marked(&result, "marked"))
    })?;
    if args.insert && result.rows > 0 {
        eprintln!(
            "Dibs does not know which of these coupons your checkout had used. Mark those as used again."
        );
    }
    if result.rejected > 0 {
        return Err(Refused(describe_rejected(&result).trim().to_owned()).into());
    }
    Ok(())
}

/// Fails unless the shop's table has a row for each valid win.
fn check(args: &MissingRowsArgs, api: &ApiClient) -> anyhow::Result<()> {
    let found = args.decide(&api.for_dry_run(), RowDecision::Insert)?;
    let missing = found.rows + found.rejected;
    if missing + found.waiting > 0 {
        return Err(Refused(format!(
            "not every winner has a row. Wins that wait for their row, such as reservations: {}. Rows that are missing: {missing}",
            found.waiting
        ))
        .into());
    }
    print_body(api, &json!(found), |_| "Every winner has a row.\n".to_owned())
}

/// Prints what each decision would do.
fn count(args: &MissingRowsArgs, api: &ApiClient) -> anyhow::Result<()> {
    let dry_run = api.for_dry_run();
    let insert = args.decide(&dry_run, RowDecision::Insert)?;
    let leave_out = args.decide(&dry_run, RowDecision::LeaveOut)?;

    print_body(api, &json!({ "insert": insert, "leave_out": leave_out }), |_| {
        format!(
            "Missing rows that --insert would write: {}.{}{}\n  {INSERT_WARNING}\n\
             Rows that a rebuild has not found, and that --leave-out would accept as missing: {}.\n\
             `dibs audit` lists their coupons. Nothing was changed.\n",
            insert.rows,
            describe_marked(&leave_out, "that either decision would mark"),
            describe_rejected(&insert),
            leave_out.rows
        )
    })
}

fn describe_marked(result: &DecidedRows, verb: &str) -> String {
    match result.marked {
        0 => String::new(),
        rows => format!(" Usable rows {verb} as cancelled again: {rows}."),
    }
}

fn describe_rejected(result: &DecidedRows) -> String {
    let Some(reason) = &result.reason else { return String::new() };
    format!(" Rows that cannot be inserted: {} ({reason}).", result.rejected)
}

impl MissingRowsArgs {
    /// Sends a decision for all coupons of the selected campaigns, and adds up the results.
    fn decide(&self, api: &ApiClient, decision: RowDecision) -> anyhow::Result<DecidedRows> {
        let mut total = DecidedRows::default();
        for id in self.campaigns(api)? {
            let path = format!("/v1/campaigns/{}/missing-rows", encode_segment(&id));
            let mut request = DecideMissingRows { decision, only_rank: self.rank.map(Rank), after: None };
            loop {
                let response = api.post(&path, None, &request)?;
                // A campaign outside the table has no rows, and a recalled one gets none.
                let is_optional = self.all || !self.insert && !self.check && decision == RowDecision::Insert;
                if response.status == 409 && is_optional {
                    break;
                }

                let part = response.read::<DecidedRows>()?.typed;
                total.rows += part.rows;
                total.marked += part.marked;
                total.waiting += part.waiting;
                total.rejected += part.rejected;
                total.reason = total.reason.or(part.reason.map(|reason| format!("{id}: {reason}")));
                request.after = part.next;
                if request.after.is_none() {
                    break;
                }
            }
        }
        Ok(total)
    }

    fn campaigns(&self, api: &ApiClient) -> anyhow::Result<Vec<String>> {
        if let Some(id) = &self.id {
            return Ok(vec![id.clone()]);
        }
        let with_old = true;
        let published = fetch_all(api, None, with_old)?
            .into_iter()
            .filter(|campaign| campaign.state != CampaignState::Draft);
        Ok(published.map(|campaign| campaign.id).collect())
    }
}
