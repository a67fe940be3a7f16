//! Decides which rows of a list get links (docs/decisions/0043). Files and JSON take this one way.
//!
//! Each row has its [`Doubt`]s. The first one without an answer of the caller refuses the whole list.

use std::collections::{BTreeMap, HashMap};

use dibs_api::links::{Doubt, DoubtedRow, IdKind, ListOptions};
use dibs_flow::{LinkNote, Settings};
use dibs_sheets::{Customer, Flaw};

use crate::{
    Office,
    caller::person::{evident_kind, is_filler, likeness_of, person_of},
    staff::campaigns::no_effect,
    wire::problem::Problem,
};

/// The doubts about which the caller can know better.
const ACCEPTABLE: [Doubt; 8] = [
    Doubt::Total,
    Doubt::Hidden,
    Doubt::OpenQuote,
    Doubt::Shifted,
    Doubt::ChangedByExcel,
    Doubt::OtherColumn,
    Doubt::SimilarId,
    Doubt::SharedId,
];

/// What the caller says about a list.
pub(super) struct Answers {
    kind: Option<IdKind>,
    leave_out: Vec<Doubt>,
    accept: Vec<Doubt>,
    is_file: bool,
}

impl Answers {
    pub(super) fn for_users(kind: Option<IdKind>, allow_similar: bool) -> Answers {
        let accept = Vec::from_iter(allow_similar.then_some(Doubt::SimilarId));
        Answers { kind, leave_out: Vec::new(), accept, is_file: false }
    }

    pub(super) fn for_file(options: ListOptions, as_is: bool) -> Result<Answers, Problem> {
        let mut leave_out = parse_doubts("leave_out", options.leave_out, |_| true)?;
        let is_free = |doubt: &Doubt| ACCEPTABLE.contains(doubt) && !leave_out.contains(doubt);
        let mut accept = parse_doubts("accept_rows", options.accept_rows, is_free)?;
        if as_is {
            accept.extend([Doubt::Hidden, Doubt::ChangedByExcel]);
            leave_out.push(Doubt::Nobody);
        }
        if !accept.contains(&Doubt::Total) {
            leave_out.push(Doubt::Total);
        }
        Ok(Answers { kind: options.id_kind, leave_out, accept, is_file: true })
    }

    fn refusal(&self, row: DoubtedRow, kind: IdKind) -> Problem {
        let (DoubtedRow { line, cell, reason }, name) = (&row, row.reason.name());
        let step = match (self.is_file, ACCEPTABLE.contains(reason)) {
            (true, true) => format!(", or answer with ?leave_out={name} or ?accept_rows={name}"),
            (true, false) => format!(", or answer with ?leave_out={name}"),
            (false, true) => ", or add --allow-similar (allow_similar) for two people".into(),
            (false, false) => String::new(),
        };
        let place = if self.is_file { "line" } else { "user" };
        let detail = format!("{place} {line}: \"{cell}\" {}. Correct it{step}", explain(*reason, kind));
        Problem::invalid(detail).with(|members| {
            members.reason = Some(name.into());
            members.line = Some(row.line);
            members.cell = Some(row.cell);
        })
    }
}

fn parse_doubts(
    field: &'static str,
    names: Option<String>,
    is_allowed: impl Fn(&Doubt) -> bool,
) -> Result<Vec<Doubt>, Problem> {
    let parse = |name: &str| {
        let refusal = || Problem::invalid(format!("{field} cannot have the reason {name}")).field(field);
        Doubt::parse(name.trim()).filter(&is_allowed).ok_or_else(refusal)
    };
    names.unwrap_or_default().split_terminator(',').map(parse).collect()
}

fn explain(doubt: Doubt, kind: IdKind) -> &'static str {
    match (doubt, kind) {
        (Doubt::Total, _) => "is in a row of sums",
        (Doubt::Hidden, _) => "is in a row that is hidden or filtered out",
        (Doubt::OpenQuote, _) => {
            "is in a row with an open quotation mark, which takes the next rows into a cell"
        }
        (Doubt::Shifted, _) => {
            "may be from another column, because its row has more or fewer cells than the table"
        }
        (Doubt::ChangedByExcel, _) => "may have been changed by a spreadsheet",
        (Doubt::Nobody, _) => "names no customer",
        (Doubt::Unfit, IdKind::Phone) => "is no phone number, and those name the customers of this campaign",
        (Doubt::Unfit, IdKind::Email) => {
            "is no e-mail address, and those name the customers of this campaign"
        }
        (Doubt::Unfit, IdKind::Member) => {
            "is no id: one text of up to 128 bytes, without a comma or a semicolon"
        }
        (Doubt::OtherSpelling, _) => "has a link in another spelling, from this list or an earlier one",
        (Doubt::OtherColumn, _) => {
            "is new, but another cell of its row has a link. An earlier list may have used that column"
        }
        (Doubt::SimilarId, _) => "looks like the id of another link, so one person may get two",
        (Doubt::SharedId, _) => {
            "has a link for a row with other cells, in this list or an earlier one. Two people may share it"
        }
    }
}

/// The outcome for each row of a list.
pub(super) struct Roll {
    pub(super) kind: IdKind,
    /// See [`dibs_http::App::link_scope`].
    scope: String,
    /// The user of each line that gets a link.
    pub(super) users: BTreeMap<usize, String>,
    pub(super) left_out: Vec<DoubtedRow>,
    pub(super) accepted: Vec<DoubtedRow>,
    /// New notes: the first spelling of each person.
    spellings: Notes,
    /// New notes: the other cells of each user's first row.
    rows: Notes,
}

type Notes = HashMap<[u8; 8], [u8; 4]>;

impl Roll {
    /// Goes through the rows, and stores nothing.
    pub(super) fn check<'c>(
        app: &Office,
        campaign: &str,
        customers: impl Iterator<Item = Customer<'c>> + Clone,
        answers: &Answers,
    ) -> Result<Roll, Problem> {
        let kind = choose_kind(app.link_kind(campaign), answers.kind, customers.clone())?;
        let mut roll = Roll {
            kind,
            scope: app.link_scope(campaign),
            users: BTreeMap::new(),
            left_out: Vec::new(),
            accepted: Vec::new(),
            spellings: Notes::new(),
            rows: Notes::new(),
        };
        for customer in customers {
            roll.add(app, campaign, &customer, answers)?;
        }
        if roll.users.is_empty() {
            let refusal = Problem::invalid("all rows are left out, so nobody would get a link");
            return Err(refusal.with(|members| members.reason = Some("all_left_out".into())));
        }
        Ok(roll)
    }

    fn add(
        &mut self,
        app: &Office,
        campaign: &str,
        customer: &Customer<'_>,
        answers: &Answers,
    ) -> Result<(), Problem> {
        let named = app.named_user(campaign, customer.id).ok();
        let user = named.as_deref().unwrap_or_default();
        let details = details_of(customer);
        let (spelling, row) = (spelling_note(app, campaign, user), row_note(app, campaign, user, &details));
        let first_of = |new: &Notes, subject| {
            new.get(&subject).copied().or_else(|| app.flow.settings().link_note(subject))
        };
        let (first_spelling, first_row) =
            (first_of(&self.spellings, spelling.0), first_of(&self.rows, row.0));

        let of_id = if is_filler(customer.id) {
            Some(Doubt::Nobody)
        } else if named.is_none() || person_of(self.kind, user).is_none() {
            Some(Doubt::Unfit)
        } else if let Some(first) = first_row {
            (first != row.1 && !details.is_empty()).then_some(Doubt::SharedId)
        } else {
            let doubt = if self.kind == IdKind::Member { Doubt::SimilarId } else { Doubt::OtherSpelling };
            first_spelling.is_some_and(|first| first != spelling.1).then_some(doubt)
        };
        let is_linked = |cell: &&str| has_link(app, campaign, cell);
        let of_others =
            (first_row.is_none() && customer.others.iter().any(is_linked)).then_some(Doubt::OtherColumn);
        let doubts =
            Vec::from_iter(customer.flaws.iter().map(|flaw| doubt_of(*flaw)).chain(of_id).chain(of_others));
        let doubted =
            |reason: &Doubt| DoubtedRow { line: customer.line, cell: customer.id.into(), reason: *reason };
        if let Some(doubt) = doubts.iter().find(|doubt| answers.leave_out.contains(doubt)) {
            self.left_out.push(doubted(doubt));
            return Ok(());
        }
        if let Some(doubt) = doubts.iter().find(|doubt| !answers.accept.contains(doubt)) {
            return Err(answers.refusal(doubted(doubt), self.kind));
        }
        if app.has_link_ended(campaign, user) {
            return Err(
                no_effect(format!("the campaign is over, and {user} has no coupon to show")).field("state")
            );
        }
        self.accepted.extend(doubts.first().map(doubted));
        self.spellings.extend(first_spelling.is_none().then_some(spelling));
        self.rows.extend(first_row.is_none().then_some(row));
        self.users.insert(customer.line, user.into());
        Ok(())
    }

    /// Stores what later lists are checked against. Returns false if another request has stored something else meanwhile.
    pub(super) fn store(&self, settings: &Settings) -> Result<bool, String> {
        let add = |notes: &Notes| settings.add_link_notes(&Vec::from_iter(notes.clone()));
        // The rows come last, because a user with a row is not checked for spellings again.
        Ok(settings.fix_link_kind(&self.scope, self.kind.name())?
            && add(&self.spellings)?
            && add(&self.rows)?)
    }
}

/// Whether this id names somebody who has got a link. Only a phone number or an address can have another spelling.
pub(super) fn has_link(app: &Office, campaign: &str, user: &str) -> bool {
    let (subject, _) = match app.link_kind(campaign) {
        None => return false,
        Some(IdKind::Member) => row_note(app, campaign, user, ""),
        Some(kind) if person_of(kind, user).is_none() => return false,
        Some(_) => spelling_note(app, campaign, user),
    };
    app.flow.settings().link_note(subject).is_some()
}

fn spelling_note(app: &Office, campaign: &str, user: &str) -> LinkNote {
    (hash(app, "link holders", campaign, &likeness_of(user)), hash(app, "link spellings", campaign, user))
}

fn row_note(app: &Office, campaign: &str, user: &str, details: &str) -> LinkNote {
    (hash(app, "link users", campaign, user), hash(app, "link rows", campaign, &format!("{user}\0{details}")))
}

fn hash<const BYTES: usize>(app: &Office, purpose: &str, campaign: &str, text: &str) -> [u8; BYTES] {
    *app.secret
        .derive(purpose, &format!("{}\0{text}", app.link_scope(campaign)))
        .first_chunk()
        .expect("a key is longer")
}

/// The other cells of a row, in any order of the columns, and without the link of a returned workbook.
fn details_of(customer: &Customer<'_>) -> String {
    let mut cells = customer.others.clone();
    cells.retain(|cell| !is_link(cell));
    cells.sort_unstable();
    cells.join("\0")
}

/// Whether a cell is from the column that Dibs adds to a list.
pub(super) fn is_link(cell: &str) -> bool {
    cell.contains("#token=")
}

fn doubt_of(flaw: Flaw) -> Doubt {
    match flaw {
        Flaw::Total => Doubt::Total,
        Flaw::Hidden => Doubt::Hidden,
        Flaw::OpenQuote => Doubt::OpenQuote,
        Flaw::Shifted => Doubt::Shifted,
        Flaw::Reformatted => Doubt::ChangedByExcel,
        Flaw::NoText => Doubt::Unfit,
    }
}

/// The kind of the campaign's earlier links, else that of the caller, else the one that every id evidently has.
///
/// Phone numbers or addresses in a campaign of member ids need the caller's word, because they can name the same people again.
fn choose_kind<'c>(
    fixed: Option<IdKind>,
    declared: Option<IdKind>,
    customers: impl Iterator<Item = Customer<'c>>,
) -> Result<IdKind, Problem> {
    let refuse = |reason: &str, detail: String| {
        Err(Problem::invalid(detail).field("id_kind").with(|members| members.reason = Some(reason.into())))
    };
    let ids = customers.filter(|customer| !customer.flaws.contains(&Flaw::Total) && !is_filler(customer.id));
    let mut kinds = ids.map(|customer| evident_kind(customer.id));
    match (fixed, declared) {
        (Some(fixed), Some(declared)) if fixed != declared => refuse(
            "other_kind",
            format!("the links of this campaign have the id_kind {}. With a second kind, one person could get two links", fixed.name()),
        ),
        (Some(IdKind::Member), None) if kinds.any(|kind| matches!(kind, Some(IdKind::Phone | IdKind::Email))) => refuse(
            "member_ids",
            "the links of this campaign are for member ids, and these look like phone numbers or addresses. One person could get two \
             links. Use the member ids, or confirm these with --id-kind member (id_kind). Until somebody takes part, you can also \
             withdraw all links and start again".into(),
        ),
        (Some(kind), _) | (None, Some(kind)) => Ok(kind),
        (None, None) => match kinds.next().unwrap_or(Some(IdKind::Member)) {
            Some(first) if kinds.all(|kind| kind == Some(first)) => Ok(first),
            _ => refuse("id_kind", "say with --id-kind (id_kind) what the ids are: phone, email or member".into()),
        },
    }
}
