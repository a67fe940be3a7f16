//! Personal links: make them for some users or for a list, and withdraw them.

mod recipients;

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use data_encoding::BASE64;
use dibs_api::{
    codes::FileOptions,
    links::{
        CustomerInFile, Doubt, FileRow, IdKind, Link, LinkSheet, Links, ListOptions, MakeLinks, USERS,
        WithdrawLinks, WithdrawnLinks,
    },
};
use dibs_console::Language;
use dibs_flow::{Work, now};
use dibs_http::App;
use dibs_sheets::{Customer, CustomerList, IdColumn};

use self::recipients::{Outcome, Overrides, Recipients, doubted};
use super::{
    campaigns::no_effect,
    codes::{file_problem, read_file},
};
use crate::{
    LINK_BYTES,
    caller::person::contact_of,
    wire::problem::Problem,
    write::{Done, PreparedWrite, Write, difference, work},
};

/// Largest body with user ids, in bytes.
pub(crate) const USERS_BYTES: usize = 256 * 1024;
/// Maximum number of repeated rows that a response lists.
const LISTED: usize = 20;
/// Maximum number of rows that a response lists for one reason.
const LISTED_DOUBTS: usize = 1_000;

/// Rejects links with which nobody could win.
async fn check_usable(write: &Write) -> Result<(), Problem> {
    let (needs_facts, is_over) = write.campaign(&write.variable, |campaign| {
        let is_over_without_wins = campaign.is_over(now()) && campaign.win_count() == 0;
        let have_coupons_expired = campaign.have_coupons_ended(now()) && !campaign.spec().draft;
        (campaign.spec().allotment.needs_facts(), is_over_without_wins || have_coupons_expired)
    })?;

    let (field, why) = if write.app.is_backend_only() {
        (
            "backend_only",
            "only your backend can claim on this server. For links, start it with --links-only or a login",
        )
    } else if needs_facts {
        (
            "require",
            "the campaign needs facts of its customers, and a link has none. Make the list decide who takes part",
        )
    } else if is_over {
        ("state", "the campaign is over, and has no coupons to show")
    } else {
        // Another node may have withdrawn links a moment ago.
        return Ok(write.app.flow.refresh_settings().await?);
    };
    Err(no_effect(why).field(field))
}

/// The ids that these users have in the campaign.
fn user_ids(write: &Write, users: &[String]) -> Result<Vec<String>, Problem> {
    if !(1..=USERS).contains(&users.len()) {
        return Err(Problem::invalid(format!("link_users must have 1 to {USERS} users")).field("link_users"));
    }
    users.iter().map(|user| Ok(write.app.named_user(&write.variable, user)?.into_owned())).collect()
}

/// Stores who has a link, and the kind of their ids. Fails if another request has stored another kind
/// meanwhile.
async fn remember(write: &Write, recipients: &Arc<Recipients>) -> Result<(), Problem> {
    let recipients = recipients.clone();
    let is_stored = write.app.with_settings(move |settings| recipients.store(settings)).await?;
    is_stored.then_some(()).ok_or_else(|| no_effect("somebody has just made links with another id_kind"))
}

fn address(page: &str, token: &str) -> String {
    format!("{}#token={token}", page.split('#').next().unwrap_or(page))
}

fn making(write: &Write, people: usize) -> Work {
    Work { count: Some(people as u64), ..work("make_links", Some(&write.variable)) }
}

/// `POST /v1/campaigns/{id}/links`
pub(crate) async fn make(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let MakeLinks { link_users, id_kind, for_test, .. } = write.body()?;
    let users = user_ids(&write, &link_users)?;
    check_usable(&write).await?;
    if for_test {
        users.iter().try_for_each(|user| write.app.check_user_fits(&write.variable, user))?;
        return Ok(prepare_links(write, users, None));
    }

    // The users take the same way as the rows of a file. But a user who would be left out rejects the
    // request.
    let customers = (1..).zip(&users).map(|(line, id)| Customer { line, id, ..Customer::default() });
    let recipients =
        Recipients::check(&write.app, &write.variable, customers, id_kind, &Overrides::default())?;

    let mut holders = Vec::new();
    for ((line, id), outcome) in (1..).zip(&users).zip(&recipients.outcomes) {
        match outcome {
            Outcome::Link(user) | Outcome::Duplicate(user) => holders.push(user.clone()),
            Outcome::LeftOut(reason) => return Err(invalid_user(line, id, recipients.kind, *reason)),
        }
    }
    Ok(prepare_links(write, holders, Some(Arc::new(recipients))))
}

fn invalid_user(line: usize, id: &str, kind: IdKind, reason: Doubt) -> Problem {
    let kind = kind.name();
    let why = format!("user {line}: \"{id}\" is no valid id of the kind {kind}. Correct it");
    Problem::invalid(why).with(|members| {
        members.reason = Some(reason.name().into());
        members.line = Some(line);
        members.cell = Some(id.into());
    })
}

/// Without `recipients`, the links are for a test, and nothing is stored.
fn prepare_links(
    write: Arc<Write>,
    users: Vec<String>,
    recipients: Option<Arc<Recipients>>,
) -> PreparedWrite {
    let changes = Vec::from_iter(recipients.is_none().then(|| difference("for_test", false, true)));
    let work = Work { changes, ..making(&write, users.len()) };

    let effect = async move {
        if let Some(recipients) = &recipients {
            remember(&write, recipients).await?;
        }

        let page = write.app.offer(&write.variable).url;
        let links = users.into_iter().map(|user| {
            let token = write.app.link_token(&write.variable, &user);
            Link { url: page.as_deref().map(|page| address(page, &token)), user, token }
        });
        Ok(Done::new(Links { links: links.collect() }).personal())
    };
    PreparedWrite::checked(work, Done::new(Links { links: Vec::new() }), effect).safe_to_repeat()
}

/// `POST /v1/campaigns/{id}/links/sheet`: takes a list of customers, and returns it as a workbook with their
/// links.
pub(crate) async fn make_sheet(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    check_usable(&write).await?;
    let offer = write.app.offer(&write.variable);
    let Some(page_url) = offer.url else {
        let why = "the address of the page for customers is unknown. Set its url, or start the server with --public-url";
        return Err(no_effect(why).field("url"));
    };
    let column_title =
        if offer.language.unwrap_or_default() == Language::Ko { "참여 링크" } else { "Link" };

    // This lock keeps all but one list out of memory. It is held until the finished workbook has reserved its
    // size in `link_bytes`, the memory budget of the responses that are being sent.
    let list_lock = write.app.link_sheet.clone().lock_owned().await;
    let (sheet, list) = CheckedList::read(&write).await?;

    let work = making(&write, sheet.count);
    let preview = Done::new(&sheet);
    let effect = async move {
        remember(&write, &list.recipients).await?;
        let workbook = list.into_workbook(&write, page_url, column_title).await?;

        let bytes = workbook.len().min(LINK_BYTES) as u32;
        let permit = write.app.link_bytes.clone().acquire_many_owned(bytes).await;
        let permit = permit.expect("the semaphore is never closed");
        drop(list_lock);
        Ok(Done::new(LinkSheet { workbook: Some(workbook), ..sheet }).personal().sent_in(permit))
    };
    Ok(PreparedWrite::checked(work, preview, effect).safe_to_repeat())
}

/// A list of customers, with the outcome for each row.
struct CheckedList {
    list: CustomerList,
    ids: IdColumn,
    recipients: Arc<Recipients>,
}

impl CheckedList {
    /// Reads the file of a request. Also returns its summary.
    async fn read(write: &Write) -> Result<(LinkSheet, CheckedList), Problem> {
        let options: FileOptions = write.query()?;
        let ListOptions { id_kind, accept_rows, as_is } = write.query()?;
        let overrides = Overrides::parse(&accept_rows.unwrap_or_default(), as_is)?;
        let list = read_file(&write.app, options, write.bytes.clone(), CustomerList::read).await?;

        let rows = first_rows(&list);
        let id = write.variable.clone();
        let checking = write.app.scan(move |app| {
            let ids = list.id_column(|cell| contact_of(cell).is_some()).map_err(file_problem)?;
            let recipients = Recipients::check(app, &id, list.customers(ids), id_kind, &overrides)?;
            if recipients.kind == IdKind::Member {
                ids.require_declared_header().map_err(file_problem)?;
            }
            let summary = describe(&list, ids, &recipients)?;
            Ok::<_, Problem>((summary, CheckedList { list, ids, recipients: Arc::new(recipients) }))
        });

        // With the first rows, the caller can choose another column.
        checking.await.map_err(|problem| problem.with(|members| members.first_rows = Some(rows)))
    }

    /// The list with a column of links to `page`, as a workbook in Base64.
    async fn into_workbook(
        self,
        write: &Write,
        page: String,
        title: &'static str,
    ) -> Result<String, Problem> {
        let CheckedList { list, ids, recipients } = self;
        let id = write.variable.clone();
        let workbook = write.app.scan(move |app| {
            let links = recipients.outcomes.iter().map(|outcome| match outcome {
                Outcome::Link(user) => Some(address(&page, &app.link_token(&id, user))),
                Outcome::Duplicate(_) | Outcome::LeftOut(_) => None,
            });
            list.with_links(ids, title, links)
        });
        Ok(BASE64.encode(&workbook.await.map_err(Problem::unavailable)?))
    }
}

fn first_rows(list: &CustomerList) -> Vec<FileRow> {
    list.first_rows().map(|(line, cells)| FileRow { line, cells }).collect()
}

/// Summarises a list. Fails if no row gets a link.
fn describe(list: &CustomerList, ids: IdColumn, recipients: &Recipients) -> Result<LinkSheet, Problem> {
    let mut first_links = Vec::new();
    let mut repeated = Vec::new();
    let mut left_out = Vec::new();
    let mut left_out_counts = BTreeMap::new();

    // The summary counts all rows, and lists only the first ones of each sort.
    for (customer, outcome) in list.customers(ids).zip(&recipients.outcomes) {
        let listed = |user: &str| CustomerInFile { line: customer.line, user: user.into() };
        match outcome {
            Outcome::Link(user) if first_links.len() < 3 => first_links.push(listed(user)),
            Outcome::Duplicate(user) if repeated.len() < LISTED => repeated.push(listed(user)),
            _ => {}
        }

        let reason = match outcome {
            Outcome::Link(_) => continue,
            Outcome::Duplicate(_) => Doubt::Duplicate,
            Outcome::LeftOut(reason) => *reason,
        };
        let count = left_out_counts.entry(reason.name()).or_insert(0);
        *count += 1;
        if *count <= LISTED_DOUBTS {
            left_out.push(doubted(&customer, reason));
        }
    }

    if first_links.is_empty() {
        let reasons = Vec::from_iter(left_out_counts.into_keys()).join(", ");
        let why = format!("all rows are left out ({reasons}). Check ?column and ?id_kind");
        return Err(Problem::invalid(why).with(|members| members.reason = Some("all_left_out".into())));
    }

    Ok(LinkSheet {
        count: recipients.count(),
        id_kind: recipients.kind,
        columns: list.titles(ids),
        column: ids.index + 1,
        encoding: list.encoding().map(Into::into),
        first_rows: first_rows(list),
        first: first_links,
        repeated,
        repeated_count: left_out_counts.get(Doubt::Duplicate.name()).copied().unwrap_or(0),
        left_out,
        left_out_count: recipients.outcomes.len() - recipients.count(),
        left_out_counts,
        accepted: recipients.accepted.iter().take(LISTED_DOUBTS).cloned().collect(),
        accepted_count: recipients.accepted.len(),
        shortened_cells: list.shortened_cells(),
        workbook: None,
    })
}

/// `POST /v1/campaigns/{id}/links/withdraw`: invalidates the links of some users, or all links of the
/// campaign.
pub(crate) async fn withdraw(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let WithdrawLinks { link_users, all } = write.body()?;
    // Rejects an unknown campaign.
    write.campaign(id, |_| ())?;
    let names_users = !link_users.is_empty();
    if all == names_users {
        return Err(Problem::invalid("send either link_users or all=true").field("all"));
    }

    // Another node may have made the links a moment ago.
    write.app.flow.refresh_settings().await?;

    // A withdrawal is recorded under a tag: a keyed hash of the campaign and, for a single link, its user.
    let mut withdrawn = HashSet::new();
    if all {
        withdrawn.insert(write.app.link_tag(id, None));
    } else {
        for given in user_ids(&write, &link_users)? {
            withdrawn.insert(write.app.link_tag(id, Some(&holder_of(&write, &given)?)));
        }
    }
    let withdrawn = Vec::from_iter(withdrawn);

    let users = (!all).then_some(withdrawn.len());
    let work = Work { count: users.map(|users| users as u64), ..work("withdraw_links", Some(id)) };
    let answer = Done::new(WithdrawnLinks { campaign: id.clone(), users });
    Ok(PreparedWrite::checked(work, answer.clone(), async move {
        write.app.with_settings(move |settings| settings.withdraw_links(&withdrawn)).await?;
        if all {
            forget_unused_links(&write).await?;
        }
        Ok(answer)
    }))
}

/// The id under which a user has a link.
fn holder_of(write: &Write, given: &str) -> Result<String, Problem> {
    let id = &write.variable;
    write.app.link_holder(id, given).ok_or_else(|| {
        let why = format!(
            "{given} has no link to {id}, so nothing was withdrawn. If a restore has lost the link, make it again first"
        );
        no_effect(why).field("link_users")
    })
}

/// Lets a campaign start again with another column, if nobody has won or waits. All its links must be
/// withdrawn.
async fn forget_unused_links(write: &Write) -> Result<(), Problem> {
    let id = &write.variable;
    write.app.flow.catch_up(Some(id)).await?;
    if write.campaign(id, |campaign| campaign.win_count() > 0 || campaign.waiting() > 0)? {
        return Ok(());
    }
    let scope = App::link_scope_tag(id);
    write.app.with_settings(move |settings| settings.withdraw_links(&[scope])).await
}
