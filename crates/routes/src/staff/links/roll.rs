//! Decides which rows of a list get links (docs/decisions/0043). Files and JSON take this one way.
//!
//! Each row has its [`Doubt`]s. The first one without an answer of the caller refuses the whole list.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use dibs_api::links::{Doubt, DoubtedRow, IdKind, ListOptions};
use dibs_flow::{LinkNote, Settings};
use dibs_http::UserSource;
use dibs_sheets::{Customer, Flaw};

use crate::{
    Office,
    caller::person::{evident_kind, is_filler, likeness_of, person_of},
    staff::campaigns::no_effect,
    wire::problem::Problem,
};

/// Most cells of a row by which a later row is recognised.
const KEYS: usize = 3;
/// The doubts about which the caller can know better.
const ACCEPTABLE: [Doubt; 9] = [
    Doubt::ChangedId,
    Doubt::Total,
    Doubt::Hidden,
    Doubt::OpenQuote,
    Doubt::Shifted,
    Doubt::ChangedByExcel,
    Doubt::OtherColumn,
    Doubt::SimilarId,
    Doubt::ChangedRow,
];

/// What the caller says about a list.
pub(super) struct Answers {
    kind: Option<IdKind>,
    leave_out: Vec<Doubt>,
    accept: Vec<Doubt>,
    /// Answers about single lines come before the others.
    accept_lines: BTreeSet<(Doubt, usize)>,
    is_file: bool,
}

impl Answers {
    pub(super) fn for_users(kind: Option<IdKind>, allow_similar: bool) -> Answers {
        let accept = Vec::from_iter(allow_similar.then_some(Doubt::SimilarId));
        Answers { kind, leave_out: Vec::new(), accept, accept_lines: BTreeSet::new(), is_file: false }
    }

    pub(super) fn for_file(options: ListOptions, as_is: bool) -> Result<Answers, Problem> {
        let mut leave_out = parse_answers("leave_out", options.leave_out, Doubt::parse)?;
        let (mut accept, mut accept_lines) = (Vec::new(), BTreeSet::new());
        parse_answers("accept_rows", options.accept_rows, |answer| {
            let (name, line) = answer.split_once(':').unzip();
            let doubt = Doubt::parse(name.unwrap_or(answer)).filter(|doubt| ACCEPTABLE.contains(doubt))?;
            match line {
                Some(line) => _ = accept_lines.insert((doubt, line.parse().ok()?)),
                None if leave_out.contains(&doubt) => return None,
                None => accept.push(doubt),
            }
            Some(())
        })?;
        if as_is {
            accept.extend([Doubt::Hidden, Doubt::ChangedByExcel]);
            leave_out.push(Doubt::Nobody);
        }
        if !accept.contains(&Doubt::Total) {
            leave_out.push(Doubt::Total);
        }
        Ok(Answers { kind: options.id_kind, leave_out, accept, accept_lines, is_file: true })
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

fn parse_answers<T>(
    field: &'static str,
    answers: Option<String>,
    mut parse: impl FnMut(&str) -> Option<T>,
) -> Result<Vec<T>, Problem> {
    let refusal = |answer: &str| Problem::invalid(format!("{field} cannot have {answer}")).field(field);
    answers
        .unwrap_or_default()
        .split_terminator(',')
        .map(|answer| parse(answer.trim()).ok_or_else(|| refusal(answer)))
        .collect()
}

fn explain(doubt: Doubt, kind: IdKind) -> &'static str {
    match (doubt, kind) {
        (Doubt::Total, _) => "is in a row of sums",
        (Doubt::Hidden, _) => "is in a row that is hidden or filtered out",
        (Doubt::OpenQuote, _) => {
            "is in a row with an open quotation mark, which takes the next rows into a cell. They get no link unless you remove it"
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
            "is no id: one text of up to 128 bytes, without a comma, a semicolon, or a name beside a phone number or an address"
        }
        (Doubt::ChangedId, _) => {
            "is new, but an earlier row or list has this customer with another id. One person may get two links"
        }
        (Doubt::OtherColumn, _) => {
            "is new, but shares a row with an id that has a link. An earlier row or list may have used that column"
        }
        (Doubt::SimilarId, _) => "looks like the id of another link, so one person may get two",
        (Doubt::SharedId, _) => {
            "is in an earlier row that seems to be another person. Two people would share one link"
        }
        (Doubt::ChangedRow, _) => {
            "was in an earlier list with another name or other cells. Two people may share one link"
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
    /// New notes: the first value of each spelling, key and row.
    firsts: HashMap<[u8; 8], [u8; 4]>,
    /// New notes: the user beside some cells. `None` if several users of the list have the same ones.
    owners: HashMap<[u8; 8], Option<[u8; 4]>>,
    /// The rows of this list, also of users whom earlier ones had.
    rows: HashMap<[u8; 8], [u8; 4]>,
    holders: HashMap<[u8; 8], [u8; 4]>,
}

impl Roll {
    /// Goes through the rows, and stores nothing.
    pub(super) fn check<'c>(
        app: &Office,
        campaign: &str,
        customers: impl Iterator<Item = Customer<'c>> + Clone,
        answers: &Answers,
    ) -> Result<Roll, Problem> {
        let kind = choose_kind(app, campaign, answers.kind, customers.clone())?;
        let mut roll = Roll {
            kind,
            scope: app.link_scope(campaign),
            users: BTreeMap::new(),
            left_out: Vec::new(),
            accepted: Vec::new(),
            firsts: HashMap::new(),
            owners: HashMap::new(),
            rows: HashMap::new(),
            holders: HashMap::new(),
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
        let named = person_of(self.kind, customer.id)
            .and_then(|id| Some(app.named_user(campaign, &id).ok()?.into_owned()));
        let user = named.as_deref().unwrap_or_default();
        let notes = RowNotes::new(app, campaign, (self.kind, user), customer);
        let doubts = self.doubts(app, campaign, customer, named.as_deref(), &notes);
        let doubted =
            |reason: &Doubt| DoubtedRow { line: customer.line, cell: customer.id.into(), reason: *reason };
        let open = || doubts.iter().filter(|doubt| !answers.accept_lines.contains(&(**doubt, customer.line)));
        if let Some(doubt) = open().find(|doubt| answers.leave_out.contains(doubt)) {
            self.left_out.push(doubted(doubt));
            return Ok(());
        }
        if let Some(doubt) = open().find(|doubt| !answers.accept.contains(doubt)) {
            return Err(answers.refusal(doubted(doubt), self.kind));
        }
        if app.has_link_ended(campaign, user) {
            return Err(
                no_effect(format!("the campaign is over, and {user} has no coupon to show")).field("state")
            );
        }
        self.accepted.extend(doubts.first().map(doubted));
        let unknown = notes
            .keys
            .into_iter()
            .chain(notes.spelling)
            .chain(notes.row)
            .filter(|note| self.first_value(app, *note).is_none());
        self.firsts.extend(Vec::from_iter(unknown));
        self.rows.extend(notes.in_list);
        if let Some((cells, owner)) = notes.owner {
            let known = self.owners.entry(cells).or_insert(Some(owner));
            *known = known.filter(|known| *known == owner);
        }
        self.holders.extend([notes.holder]);
        self.users.insert(customer.line, user.into());
        Ok(())
    }

    /// `user` is the id of the row, if it is of the roll's kind.
    fn doubts(
        &self,
        app: &Office,
        campaign: &str,
        customer: &Customer<'_>,
        user: Option<&str>,
        notes: &RowNotes,
    ) -> Vec<Doubt> {
        let stored = |note: LinkNote| app.flow.settings().link_note(note.0);
        let differs = |note: LinkNote| self.first_value(app, note).is_some_and(|value| value != note.1);
        let is_new = stored(notes.holder).is_none();
        let has_other_row = |(id, row): LinkNote| self.rows.get(&id).is_some_and(|first| *first != row);
        // A member number can also stand beside another one, as that of a referrer does.
        let is_second_contact = |user: &str| {
            let mut others = customer.keys.iter().filter_map(|key| person_of(self.kind, key));
            self.kind != IdKind::Member
                && (differs(app.link_note(campaign, "key", &likeness_of(user), user))
                    || others.any(|other| {
                        other != user && self.holders.contains_key(&app.holder_note(campaign, &other).0)
                    }))
        };
        let has_link = |cell: &&str| app.link_holder(campaign, cell).is_some();
        let of_id = [
            (Doubt::Nobody, is_filler(user.unwrap_or(customer.id))),
            (Doubt::Unfit, user.is_none()),
            (Doubt::SharedId, notes.in_list.is_some_and(has_other_row)),
            (
                Doubt::ChangedRow,
                notes.row.is_some_and(|note| stored(note).is_some_and(|first| first != note.1)),
            ),
            (Doubt::SimilarId, is_new && notes.spelling.is_some_and(differs)),
            (Doubt::ChangedId, is_new && notes.keys.iter().copied().chain(notes.owner).any(differs)),
            (
                Doubt::OtherColumn,
                is_new && (customer.others.iter().any(has_link) || user.is_some_and(is_second_contact)),
            ),
        ];
        let of_id = of_id.into_iter().filter_map(|(doubt, holds)| holds.then_some(doubt));
        customer.flaws.iter().map(|flaw| doubt_of(*flaw)).chain(of_id).collect()
    }

    /// The value that an earlier list or row has given to the subject of a note.
    fn first_value(&self, app: &Office, (subject, _): LinkNote) -> Option<[u8; 4]> {
        app.flow.settings().link_note(subject).or_else(|| self.firsts.get(&subject).copied())
    }

    /// Stores what later lists are checked against. Returns false if another request has stored something else meanwhile.
    pub(super) fn store(&self, settings: &Settings) -> Result<bool, String> {
        if !settings.fix_link_kind(&self.scope, self.kind.name())?
            || !settings.add_link_notes(&Vec::from_iter(self.firsts.clone()))?
        {
            return Ok(false);
        }
        settings.add_link_notes(&Vec::from_iter(
            self.owners.iter().filter_map(|(cells, owner)| Some((*cells, (*owner)?))),
        ))?;
        // The holders come last, because they are not checked for a second id again.
        settings.add_link_notes(&Vec::from_iter(self.holders.clone()))
    }
}

/// What a row says, for later rows and lists.
struct RowNotes {
    holder: LinkNote,
    /// From the likeness of a member id to the id.
    spelling: Option<LinkNote>,
    /// From the id to the name, or without one to the other cells. Cells such as points change between two lists.
    row: Option<LinkNote>,
    /// Like `row`, but with the keys, which tell namesakes apart within one list. It is not stored.
    in_list: Option<LinkNote>,
    /// From the other cells to the id, if they have more than a name.
    owner: Option<LinkNote>,
    /// From each cell that identifies the person to the id.
    keys: Vec<LinkNote>,
}

impl RowNotes {
    fn new(app: &Office, campaign: &str, (kind, user): (IdKind, &str), customer: &Customer<'_>) -> RowNotes {
        let mut cells = customer.others.clone();
        cells.retain(|cell| !is_link(cell));
        // Another export can have the columns in another order.
        cells.sort_unstable();
        let details = cells.join("\0");
        let can_identify =
            cells.len() > 1 && details.contains(|char: char| char.is_ascii_digit() || char == '@');
        let named = customer
            .name
            .zip(customer.detail)
            .filter(|(_, detail)| !is_filler(detail))
            .map(|(name, detail)| format!("{name} {detail}"));
        let keys = customer.keys.iter().copied().chain(named.as_deref()).filter(|key| !is_filler(key));
        let keys = Vec::from_iter(keys.take(KEYS).map(likeness_of));
        let person = customer.name.unwrap_or(&details);
        RowNotes {
            in_list: (!cells.is_empty()).then(|| {
                app.link_note(
                    campaign,
                    "row",
                    user,
                    &[person, customer.detail.unwrap_or_default(), &keys.join("\0")].join("\0"),
                )
            }),
            keys: keys.iter().map(|key| app.link_note(campaign, "key", key, user)).collect(),
            holder: app.holder_note(campaign, user),
            spelling: (kind == IdKind::Member)
                .then(|| app.link_note(campaign, "spelling", &likeness_of(user), user)),
            row: (!cells.is_empty()).then(|| app.link_note(campaign, "row", user, person)),
            owner: can_identify.then(|| app.link_note(campaign, "owner", &details, user)),
        }
    }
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
    app: &Office,
    campaign: &str,
    declared: Option<IdKind>,
    customers: impl Iterator<Item = Customer<'c>>,
) -> Result<IdKind, Problem> {
    let refuse = |reason: &str, detail: String| {
        Err(Problem::invalid(detail).field("id_kind").with(|members| members.reason = Some(reason.into())))
    };
    let ids = customers.filter(|customer| !customer.flaws.contains(&Flaw::Total) && !is_filler(customer.id));
    // A login may have the id as it is written.
    let may_respell = matches!(app.users, UserSource::Link) || app.link_kind(campaign).is_some();
    let stays = |kind, id: &str| person_of(kind, id).is_none_or(|user| user == id);
    let mut kinds =
        ids.map(|customer| evident_kind(customer.id).filter(|kind| may_respell || stays(*kind, customer.id)));
    match (app.link_kind(campaign), declared) {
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
