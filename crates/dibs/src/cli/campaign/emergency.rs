//! Emergency controls: commands that stop or correct a running campaign.

use clap::Subcommand;
use dibs_api::{
    brakes::{Part, Recall, Reduce},
    journal::Trial,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{describe, fetch};
use crate::cli::{
    api_client::{ApiClient, encode_segment},
    confirm::Confirm,
    fields::{by_name, parse_pair},
    output::print_body,
    preview::Preview,
};

/// A part of `dibs campaign …`.
#[derive(Subcommand)]
pub(crate) enum EmergencyCommand {
    /// Reject redemptions until they are resumed. Claims are still accepted
    StopRedemptions(Target),
    /// Accept redemptions again
    ResumeRedemptions(Target),
    /// Close a campaign, and cancel all its unused coupons and reservations
    Recall {
        #[command(flatten)]
        target: Target,
        /// Message for customers and points of sale (POS)
        #[arg(long, value_name = "TEXT")]
        reason: String,
    },
    /// Refuse the claims for one store or one round until it is resumed
    PausePart(OfPart),
    /// Accept the claims for a paused store or round again
    ResumePart(OfPart),
    /// Close one store or one round. Its coupons stay valid
    ClosePart(OfPart),
    /// Remove unclaimed coupons from the stock
    Reduce {
        #[command(flatten)]
        target: Target,
        /// Number of coupons to remove
        units: u64,
        /// Also lower the limits of this choice or round, such as store=gangnam. Repeat the option for more
        /// keys
        #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair)]
        per: Vec<(String, String)>,
        /// Idempotency key. A retry with the same key removes nothing [default: random]
        #[arg(long)]
        key: Option<String>,
    },
}

/// Arguments that all emergency controls share.
#[derive(clap::Args)]
pub(crate) struct Target {
    /// ID of the campaign
    id: String,
    /// Show how many people it would affect, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: Confirm,
}

/// A store or a round.
#[derive(clap::Args)]
pub(crate) struct OfPart {
    #[command(flatten)]
    target: Target,
    /// A value of a choice or a round, such as store=gangnam or round=3. Give both for one store in one round
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair, required = true)]
    per: Vec<(String, String)>,
}

/// A request, and how to describe it.
struct Request<'a> {
    target: &'a Target,
    route: &'static str,
    body: Value,
    key: Option<String>,
    /// Verb phrase that precedes the campaign's name in messages.
    deed: String,
    /// Whether it cannot be undone, and so asks first.
    is_final: bool,
}

impl EmergencyCommand {
    /// Describes the API request of this command: its path, its body, and the words that name the action for
    /// the user.
    fn request(&self) -> anyhow::Result<Request<'_>> {
        let request = match self {
            EmergencyCommand::StopRedemptions(target) => {
                Request::new(target, "redemptions/stop", json!({}), "stop the redemptions of")
            }
            EmergencyCommand::ResumeRedemptions(target) => {
                Request::new(target, "redemptions/resume", json!({}), "resume the redemptions of")
            }
            EmergencyCommand::Recall { target, reason } => {
                let body = json!(Recall { recall_reason: reason.clone() });
                Request { is_final: true, ..Request::new(target, "recall", body, "close and recall") }
            }

            EmergencyCommand::PausePart(part) => Request::for_part(part, "parts/pause", "pause")?,
            EmergencyCommand::ResumePart(part) => Request::for_part(part, "parts/resume", "resume")?,
            EmergencyCommand::ClosePart(part) => {
                Request { is_final: true, ..Request::for_part(part, "parts/close", "end")? }
            }

            EmergencyCommand::Reduce { target, units, per, key } => {
                let body = json!(Reduce { units: *units, per: by_name(per)? });
                let deed = format!("take {units} coupons out of");
                Request {
                    key: Some(super::key_or_random(key.as_deref())?),
                    ..Request::new(target, "reduce", body, &deed)
                }
            }
        };
        Ok(request)
    }
}

/// The response to a dry run.
#[derive(Deserialize)]
pub(super) struct DryRunResponse {
    pub(super) trial: Trial,
}

impl<'a> Request<'a> {
    fn new(target: &'a Target, route: &'static str, body: Value, deed: &str) -> Request<'a> {
        Request { target, route, body, key: None, deed: deed.into(), is_final: false }
    }

    fn for_part(part: &'a OfPart, route: &'static str, verb: &str) -> anyhow::Result<Request<'a>> {
        let names = Vec::from_iter(part.per.iter().map(|(name, value)| format!("{name}={value}"))).join(", ");
        let body = json!(Part { per: by_name(&part.per)? });
        Ok(Request::new(&part.target, route, body, &format!("{verb} {names} in")))
    }

    fn path(&self) -> String {
        format!("/v1/campaigns/{}/{}", encode_segment(&self.target.id), self.route)
    }

    /// Sends a dry run. Returns its result as JSON and as text.
    fn predict(&self, api: &ApiClient) -> anyhow::Result<(Value, String)> {
        let path = format!("{}?dry_run=true", self.path());
        let response = api.post(&path, self.key.as_deref(), &self.body)?.read::<DryRunResponse>()?;
        let rows = Preview::of(&response.json).format_rows();
        let trial = response.typed.trial;

        // The count of a reduction is its units, which the sentence names already.
        let coupons = match trial.count {
            Some(count) if trial.action != "reduce" => format!(" Unused coupons: {count}."),
            _ => String::new(),
        };
        let refunds = match trial.refunds {
            Some(refunds @ 1..) => format!(" Refunds that become due: {refunds}."),
            _ => String::new(),
        };
        let sagas = trial.sagas.map(|sagas| format!(" Sagas that are undone: {sagas}.")).unwrap_or_default();
        let people = if trial.use_unknown == Some(true) {
            "unknown, because the coupon table cannot be read".into()
        } else {
            trial.people.map_or("unknown".into(), |people| people.to_string())
        };

        let campaign = describe(&fetch(api, &self.target.id)?.typed);
        let not_found =
            describe_not_found(trial.not_found).map(|text| format!(" {text}")).unwrap_or_default();
        let text = format!(
            "{rows}This would {} {campaign}. People affected: {people}.{coupons}{refunds}{sagas}{not_found}",
            self.deed
        );
        Ok((json!(trial), text))
    }
}

fn describe_not_found(coupons: Option<u64>) -> Option<String> {
    coupons.filter(|coupons| *coupons > 0).map(|coupons| {
        format!(
            "Coupons that the recall cannot cancel in your coupon table: {coupons}. They may still be usable, and `dibs audit` lists them."
        )
    })
}

pub(super) fn run(command: &EmergencyCommand, api: &ApiClient) -> anyhow::Result<()> {
    let request = command.request()?;
    if request.target.dry_run {
        let (trial, text) = request.predict(api)?;
        return print_body(api, &trial, |_| format!("{text}\n"));
    }

    if request.is_final {
        request.target.confirm.ask(|| {
            let (_, text) = request.predict(api)?;
            Ok(format!("{text} It cannot be undone. Go on?"))
        })?;
    }

    let campaign = api.post(&request.path(), request.key.as_deref(), &request.body)?.into_body()?;
    if let Some(warning) = describe_not_found(campaign["recall"]["not_found"].as_u64()) {
        eprintln!("Warning: {warning}");
    }
    print_body(api, &campaign, super::show::format_campaign)
}
