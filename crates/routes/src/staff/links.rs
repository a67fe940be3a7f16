//! Personal links: make them for some users or for a list, and withdraw them.

mod roll;

use std::{collections::HashSet, sync::Arc};

use data_encoding::BASE64;
use dibs_api::{
    codes::FileOptions,
    links::{CustomerInFile, Link, LinkSheet, Links, MakeLinks, USERS, WithdrawLinks, WithdrawnLinks},
};
use dibs_console::Language;
use dibs_flow::{Work, now};
use dibs_http::App;
use dibs_sheets::{Customer, CustomerList};

use self::roll::{Answers, Roll, is_link};
use super::{campaigns::no_effect, codes::read_file};
use crate::{
    LINK_BYTES,
    caller::person::contact_of,
    wire::problem::Problem,
    write::{Done, Plan, Write, work},
};

/// Largest body with user ids, in bytes.
pub(crate) const USERS_BYTES: usize = 256 * 1024;
/// Most repeated rows that an answer lists.
const LISTED: usize = 20;
/// Most doubtful rows that an answer lists.
const LISTED_DOUBTS: usize = 1_000;

/// Refuses links with which nobody could win.
async fn check_usable(write: &Write) -> Result<(), Problem> {
    let (needs_facts, is_over) = write.campaign(&write.variable, |campaign| {
        (
            campaign.spec().allotment.needs_facts(),
            campaign.is_over(now()) && campaign.win_count() == 0
                || campaign.have_coupons_ended(now()) && !campaign.spec().draft,
        )
    })?;
    let (field, why) = if write.app.is_backend_only() {
        ("backend_only", "with --backend-only, only your backend claims")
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

/// Stores the notes of a roll. Fails if another request has stored other ones meanwhile.
async fn remember(write: &Write, roll: &Arc<Roll>) -> Result<(), Problem> {
    let roll = roll.clone();
    let is_stored = write.app.with_settings(move |settings| roll.store(settings)).await?;
    is_stored
        .then_some(())
        .ok_or_else(|| no_effect("somebody has just made other links for these customers. Try again"))
}

fn address(page: &str, token: &str) -> String {
    format!("{}#token={token}", page.split('#').next().unwrap_or(page))
}

fn making(write: &Write, people: usize) -> Work {
    Work { count: Some(people as u64), ..work("make_links", Some(&write.variable)) }
}

/// `POST /v1/campaigns/{id}/links`
pub(crate) async fn make(write: Arc<Write>) -> Result<Plan, Problem> {
    let MakeLinks { link_users, id_kind, allow_similar } = write.body()?;
    let users = user_ids(&write, &link_users)?;
    check_usable(&write).await?;
    let customers = (1..).zip(&users).map(|(line, id)| Customer { line, id, ..Customer::default() });
    let roll = Arc::new(Roll::check(
        &write.app,
        &write.variable,
        customers,
        &Answers::for_users(id_kind, allow_similar),
    )?);
    Ok(Plan::checked(making(&write, users.len()), Done::new(Links { links: Vec::new() }), async move {
        remember(&write, &roll).await?;
        let page = write.app.offer(&write.variable).url;
        let link = |user: String| {
            let token = write.app.link_token(&write.variable, &user);
            Link { url: page.as_deref().map(|page| address(page, &token)), user, token }
        };
        Ok(Done::new(Links { links: roll.users.values().cloned().map(link).collect() }).personal())
    })
    .safe_to_repeat())
}

/// `POST /v1/campaigns/{id}/links/sheet`
pub(crate) async fn make_sheet(write: Arc<Write>) -> Result<Plan, Problem> {
    check_usable(&write).await?;
    let offer = write.app.offer(&write.variable);
    let unknown = || {
        no_effect(
            "the address of the page for customers is unknown. Set its url, or start the server with --public-url",
        )
    };
    let page = offer.url.ok_or_else(|| unknown().field("url"))?;
    let title = if offer.language.unwrap_or_default() == Language::Ko { "참여 링크" } else { "Link" };
    let turn = write.app.link_sheet.clone().lock_owned().await;
    let options: FileOptions = write.query()?;
    let answers = Answers::for_file(write.query()?, options.as_is)?;
    let read =
        |bytes: &[u8], options: &_| CustomerList::read(bytes, options, |cell| contact_of(cell).is_some());
    let list = read_file(&write.app, options, write.bytes.clone(), read).await?;
    let id = write.variable.clone();
    let checked = write.app.scan(move |app| {
        let roll = Roll::check(app, &id, list.customers(), &answers)?;
        Ok::<_, Problem>((describe(&list, &roll), list, Arc::new(roll)))
    });
    let (sheet, list, roll) = checked.await?;
    Ok(Plan::checked(making(&write, sheet.count), Done::new(&sheet), async move {
        remember(&write, &roll).await?;
        let id = write.variable.clone();
        let workbook = write.app.scan(move |app| {
            list.with_column(title, is_link, |line| {
                Some(address(&page, &app.link_token(&id, roll.users.get(&line)?)))
            })
        });
        let workbook = BASE64.encode(&workbook.await.map_err(Problem::unavailable)?);
        let room = write.app.link_bytes.clone().acquire_many_owned(workbook.len().min(LINK_BYTES) as u32);
        let room = room.await.expect("the semaphore is never closed");
        drop(turn);
        Ok(Done::new(LinkSheet { workbook: Some(workbook), ..sheet }).personal().sent_in(room))
    })
    .safe_to_repeat())
}

fn describe(list: &CustomerList, roll: &Roll) -> LinkSheet {
    let (mut seen, mut first, mut repeated) = (HashSet::new(), Vec::new(), Vec::new());
    for (line, user) in &roll.users {
        let (rows, most) = if seen.insert(user) { (&mut first, 3) } else { (&mut repeated, LISTED) };
        if rows.len() < most {
            rows.push(CustomerInFile { line: *line, user: user.clone() });
        }
    }
    LinkSheet {
        count: seen.len(),
        id_kind: roll.kind,
        columns: list.columns.clone(),
        column: list.column + 1,
        first,
        repeated,
        repeated_count: roll.users.len() - seen.len(),
        left_out: roll.left_out.iter().take(LISTED_DOUBTS).cloned().collect(),
        left_out_count: roll.left_out.len(),
        accepted: roll.accepted.iter().take(LISTED_DOUBTS).cloned().collect(),
        accepted_count: roll.accepted.len(),
        shortened_cells: list.shortened_cells(),
        workbook: None,
    }
}

/// `POST /v1/campaigns/{id}/links/withdraw`
pub(crate) async fn withdraw(write: Arc<Write>) -> Result<Plan, Problem> {
    let (WithdrawLinks { link_users, all }, id) = (write.body()?, &write.variable);
    write.campaign(id, |_| ())?;
    if all != link_users.is_empty() {
        return Err(Problem::invalid("send either link_users or all=true").field("all"));
    }
    write.app.flow.refresh_settings().await?;
    let mut marks = HashSet::<_>::from_iter(all.then(|| write.app.link_mark(id, None)));
    for given in if all { Vec::new() } else { user_ids(&write, &link_users)? } {
        let Some(user) = write.app.link_holder(id, &given) else {
            let why = format!(
                "{given} has no link to {id}, so nothing was withdrawn. If a restore has lost the link, make it again first"
            );
            return Err(no_effect(why).field("link_users"));
        };
        marks.insert(write.app.link_mark(id, Some(&user)));
    }
    let marks = Vec::from_iter(marks);
    let users = (!all).then_some(marks.len());
    let work = Work { count: users.map(|users| users as u64), ..work("withdraw_links", Some(id)) };
    let answer = Done::new(WithdrawnLinks { campaign: id.clone(), users });
    Ok(Plan::checked(work, answer.clone(), async move {
        write.app.with_settings(move |settings| settings.withdraw_links(&marks)).await?;
        if all {
            forget_unused_links(&write).await?;
        }
        Ok(answer)
    }))
}

/// Lets a campaign start again with another column, if nobody has won or waits. All its links must be withdrawn.
async fn forget_unused_links(write: &Write) -> Result<(), Problem> {
    let id = &write.variable;
    write.app.flow.catch_up(Some(id)).await?;
    if write.campaign(id, |campaign| campaign.win_count() > 0 || campaign.waiting() > 0)? {
        return Ok(());
    }
    let mark = App::link_scope_mark(id);
    write.app.with_settings(move |settings| settings.withdraw_links(&[mark])).await
}
