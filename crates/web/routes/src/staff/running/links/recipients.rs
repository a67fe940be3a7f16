//! Decides which rows of a list get links, by their ids alone (docs/decisions/0043). Files and JSON take this
//! one way.

use std::collections::HashSet;

use dibs_api::links::{Doubt, DoubtedRow, IdKind};
use dibs_flow::{LinkHolder, Settings, SettingsError};
use dibs_http::UserSource;
use dibs_sheets::{Customer, Damage};

use crate::{
    RouteState,
    caller::person::{evident_kind, is_filler, person_of},
    staff::running::campaigns::no_effect,
    wire::problem::Problem,
};

/// The reasons that the caller overrides, each for one line or for all.
#[derive(Default)]
pub(super) struct Overrides(Vec<(Doubt, Option<usize>)>);

impl Overrides {
    pub(super) fn parse(accept_rows: &str, as_is: bool) -> Result<Overrides, Problem> {
        let mut overrides = Vec::new();
        if as_is {
            overrides.extend([(Doubt::Hidden, None), (Doubt::ChangedByExcel, None)]);
        }

        for item in accept_rows.split_terminator(',') {
            let unknown = || Problem::invalid(format!("accept_rows cannot have {item}")).field("accept_rows");
            overrides.push(parse_override(item.trim()).ok_or_else(unknown)?);
        }
        Ok(Overrides(overrides))
    }

    fn contains(&self, reason: Doubt, line: usize) -> bool {
        self.0.contains(&(reason, None)) || self.0.contains(&(reason, Some(line)))
    }
}

/// Reads `REASON` or `REASON:LINE`.
fn parse_override(item: &str) -> Option<(Doubt, Option<usize>)> {
    match item.split_once(':') {
        Some((reason, line)) => Some((Doubt::parse(reason)?, Some(line.parse().ok()?))),
        None => Some((Doubt::parse(item)?, None)),
    }
}

/// The outcome for one row.
pub(super) enum Outcome {
    Link(String),
    /// An earlier row has the link of this user.
    Duplicate(String),
    LeftOut(Doubt),
}

/// The outcome for each row of a list.
pub(super) struct Recipients {
    pub(super) kind: IdKind,
    /// See [`dibs_http::App::link_scope`].
    scope: String,
    pub(super) outcomes: Vec<Outcome>,
    /// The rows that get a link because of an override.
    pub(super) accepted: Vec<DoubtedRow>,
    holders: Vec<LinkHolder>,
}

impl Recipients {
    /// Decides for each row whether it gets a link, repeats an earlier row, or is left out. Stores nothing.
    ///
    /// A doubt is a reason to distrust the id in a row. It leaves the row out, unless the caller has accepted
    /// it in `overrides`.
    pub(super) fn check<'c>(
        app: &RouteState,
        campaign: &str,
        customers: impl Iterator<Item = Customer<'c>> + Clone,
        kind: Option<IdKind>,
        overrides: &Overrides,
    ) -> Result<Recipients, Problem> {
        let kind = choose_kind(app, campaign, kind, customers.clone())?;
        let scope = app.link_scope(campaign);
        let mut recipients =
            Recipients { kind, scope, outcomes: Vec::new(), accepted: Vec::new(), holders: Vec::new() };

        let mut seen = HashSet::new();
        for customer in customers {
            let user =
                match doubts_of(&customer, kind).find(|reason| !overrides.contains(*reason, customer.line)) {
                    Some(reason) => Err(reason),
                    None => user_of(app, campaign, kind, &customer),
                };

            let outcome = match user {
                Err(reason) => Outcome::LeftOut(reason),
                Ok(user) if seen.contains(&user) => Outcome::Duplicate(user),
                Ok(user) if app.has_link_ended(campaign, &user) => {
                    let why = format!("the campaign is over, and {user} has no coupon to show");
                    return Err(no_effect(why).field("state"));
                }
                Ok(user) => {
                    app.check_user_fits(campaign, &user).map_err(|problem| at_row(problem, &customer))?;
                    seen.insert(user.clone());
                    recipients.holders.push(app.holder_hashes(campaign, &user));
                    // The row has come this far, so any doubt was overridden. The response lists such rows.
                    if let Some(reason) = doubts_of(&customer, kind).next() {
                        recipients.accepted.push(doubted(&customer, reason));
                    }
                    Outcome::Link(user)
                }
            };
            recipients.outcomes.push(outcome);
        }
        Ok(recipients)
    }

    /// Number of links.
    pub(super) fn count(&self) -> usize {
        self.holders.len()
    }

    /// Stores the kind, and who has a link. Returns false if another request has stored another kind
    /// meanwhile.
    pub(super) fn store(&self, settings: &Settings) -> Result<bool, SettingsError> {
        if !settings.fix_link_kind(&self.scope, self.kind.name())? {
            return Ok(false);
        }
        settings.add_link_holders(&self.holders).map(|()| true)
    }
}

/// Adds the row to a problem that rejects the whole list.
fn at_row(problem: Problem, customer: &Customer<'_>) -> Problem {
    problem.with(|fields| {
        fields.detail = fields.detail.take().map(|detail| format!("line {}: {detail}", customer.line));
        fields.line = Some(customer.line);
        fields.cell = Some(customer.id.into());
    })
}

/// The reasons against a row that a caller can override.
fn doubts_of(customer: &Customer<'_>, kind: IdKind) -> impl Iterator<Item = Doubt> {
    // A format such as 000-0000-0000 does not change which phone number a cell has.
    let is_reformatted = customer.damage == Some(Damage::Reformatted) && kind != IdKind::Phone;
    [customer.is_hidden.then_some(Doubt::Hidden), is_reformatted.then_some(Doubt::ChangedByExcel)]
        .into_iter()
        .flatten()
}

pub(super) fn doubted(customer: &Customer<'_>, reason: Doubt) -> DoubtedRow {
    DoubtedRow { line: customer.line, cell: customer.id.into(), reason }
}

fn user_of(app: &RouteState, campaign: &str, kind: IdKind, customer: &Customer<'_>) -> Result<String, Doubt> {
    if customer.id.is_empty() {
        return Err(Doubt::Empty);
    }
    if customer.damage == Some(Damage::Lost) {
        return Err(Doubt::ChangedByExcel);
    }
    let id = app.known_user(campaign, kind, customer.id).or_else(|| person_of(kind, customer.id));
    let id = id.filter(|id| !is_filler(id)).ok_or(Doubt::Invalid)?;
    app.flow.user_id(campaign, &id).map(String::from).or(Err(Doubt::Invalid))
}

/// Decides whether the ids are phone numbers, email addresses or member numbers. The kind of the campaign's
/// earlier links counts first, then the `declared` one, and then the one that every id evidently has.
fn choose_kind<'c>(
    app: &RouteState,
    campaign: &str,
    declared: Option<IdKind>,
    customers: impl Iterator<Item = Customer<'c>>,
) -> Result<IdKind, Problem> {
    let refuse = |reason: &str, detail: String| {
        Err(Problem::invalid(detail).field("id_kind").with(|members| members.reason = Some(reason.into())))
    };

    match (app.link_kind(campaign), declared) {
        (Some(fixed), Some(declared)) if fixed != declared => {
            let detail = format!(
                "the links of this campaign have the id_kind {}. With a second kind, one person could get two links",
                fixed.name()
            );
            refuse("other_kind", detail)
        }
        (Some(kind), _) | (None, Some(kind)) => Ok(kind),
        (None, None) => match common_kind(app, customers) {
            Some(kind) => Ok(kind),
            None => refuse(
                "id_kind",
                "say with --id-kind (id_kind) what the ids are: phone, email or member".into(),
            ),
        },
    }
}

/// The kind that every id evidently has. A list without ids counts as one of members.
fn common_kind<'c>(app: &RouteState, customers: impl Iterator<Item = Customer<'c>>) -> Option<IdKind> {
    // A login may have the id as it is written. So with a login, a kind counts only if it keeps the spelling.
    let may_respell = matches!(app.users, UserSource::Link);
    let keeps_spelling = |kind, id: &str| person_of(kind, id).is_none_or(|user| user == id);

    let ids = customers.map(|customer| customer.id).filter(|id| !is_filler(id));
    let mut kinds = ids.map(|id| evident_kind(id).filter(|kind| may_respell || keeps_spelling(*kind, id)));
    let first = kinds.next().unwrap_or(Some(IdKind::Member))?;
    kinds.all(|kind| kind == Some(first)).then_some(first)
}
