//! Personal links: make them for some users or for a list, and withdraw them.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use data_encoding::BASE64;
use dibs_api::links::{
    CustomerInFile, Link, LinkSheet, Links, MakeLinks, USERS, WithdrawLinks, WithdrawnLinks,
};
use dibs_console::Language;
use dibs_flow::{LinkHolder, Work, now};
use dibs_sheets::CustomerList;

use super::{campaigns::no_effect, codes::read_file};
use crate::{
    LINK_BYTES, Office,
    caller::person::is_phone_number,
    wire::problem::Problem,
    write::{Done, Plan, Write, work},
};

/// Largest body with user ids, in bytes.
pub(crate) const USERS_BYTES: usize = 256 * 1024;
/// Most repeated rows that an answer lists.
const LISTED: usize = 20;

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

/// Returns a holder for each person. `users` has lines and ids. Refuses a link that has ended already, and a second spelling of a
/// person, who would be two customers.
fn holders(app: &Office, id: &str, users: &[(usize, String)]) -> Result<Vec<LinkHolder>, Problem> {
    let mut listed = HashMap::new();
    for (line, user) in users {
        if app.has_link_ended(id, user) {
            return Err(
                no_effect(format!("the campaign is over, and {user} has no coupon to show")).field("state")
            );
        }
        let (person, spelling) = app.link_holder(id, user);
        let (first, first_line) = *listed.entry(person).or_insert((spelling, line));
        let (reason, place) = if first != spelling {
            ("same_person", format!("line {first_line}"))
        } else if app.flow.settings().link_spelling(person).is_some_and(|earlier| earlier != spelling) {
            ("other_spelling", "an earlier link".into())
        } else {
            continue;
        };
        let why = format!("line {line}: {place} has {user} in another spelling. Write both alike");
        return Err(Problem::invalid(why).with(|members| {
            (members.reason, members.line, members.cell) =
                (Some(reason.into()), Some(*line), Some(user.clone()));
        }));
    }
    Ok(listed.into_iter().map(|(person, (spelling, _))| (person, spelling)).collect())
}

/// Stores the holders. Fails if another request has stored another spelling meanwhile.
async fn remember(write: &Arc<Write>, holders: Vec<LinkHolder>) -> Result<(), Problem> {
    let store = move |settings: &dibs_flow::Settings| {
        settings.add_link_holders(&holders)?;
        Ok(holders.iter().all(|(person, spelling)| settings.link_spelling(*person) == Some(*spelling)))
    };
    let meanwhile =
        || no_effect("somebody has just made links with other spellings of these customers. Try again");
    write.app.with_settings(store).await?.then_some(()).ok_or_else(meanwhile)
}

fn address(page: &str, token: &str) -> String {
    format!("{}#token={token}", page.split('#').next().unwrap_or(page))
}

fn making(write: &Write, people: usize) -> Work {
    Work { count: Some(people as u64), ..work("make_links", Some(&write.variable)) }
}

/// `POST /v1/campaigns/{id}/links`
pub(crate) async fn make(write: Arc<Write>) -> Result<Plan, Problem> {
    let users = user_ids(&write, &write.body::<MakeLinks>()?.link_users)?;
    check_usable(&write).await?;
    let holders = holders(&write.app, &write.variable, &Vec::from_iter((1..).zip(users.clone())))?;
    Ok(Plan::checked(making(&write, users.len()), Done::new(Links { links: Vec::new() }), async move {
        remember(&write, holders).await?;
        let page = write.app.offer(&write.variable).url;
        let link = |user: String| {
            let token = write.app.link_token(&write.variable, &user);
            Link { url: page.as_deref().map(|page| address(page, &token)), user, token }
        };
        Ok(Done::new(Links { links: users.into_iter().map(link).collect() }).personal())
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
    let is_trial = write.dry_run == Some(true);
    let turn = if is_trial { None } else { Some(write.app.link_sheet.clone().lock_owned().await) };
    let read = |bytes: &[u8], options: &_| CustomerList::read(bytes, options, is_phone_number);
    let list = read_file(&write.app, write.query()?, write.bytes.clone(), read).await?;
    let describing = write.clone();
    let (list, (sheet, holders)) =
        write.app.scan(move |_| describe(&describing, &list).map(|sheet| (list, sheet))).await?;
    Ok(Plan::checked(making(&write, sheet.count), Done::new(&sheet), async move {
        remember(&write, holders).await?;
        let id = write.variable.clone();
        let workbook = write.app.scan(move |app| {
            list.with_column(title, |given| {
                address(&page, &app.link_token(&id, &app.named_user(&id, given).unwrap_or(given.into())))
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

fn describe(write: &Write, list: &CustomerList) -> Result<(LinkSheet, Vec<LinkHolder>), Problem> {
    let (mut seen, mut first, mut repeated) = (HashSet::new(), Vec::new(), Vec::new());
    for (line, given) in list.users() {
        let user = write.app.named_user(&write.variable, given)?;
        let rows = if seen.insert(user.clone()) { &mut first } else { &mut repeated };
        rows.push(CustomerInFile { line, user: user.into_owned() });
    }
    let users = Vec::from_iter(first.iter().map(|customer| (customer.line, customer.user.clone())));
    let holders = holders(&write.app, &write.variable, &users)?;
    let (count, repeated_count) = (first.len(), repeated.len());
    first.truncate(3);
    repeated.truncate(LISTED);
    let sheet = LinkSheet {
        count,
        columns: list.columns.clone(),
        column: list.column + 1,
        first,
        repeated,
        repeated_count,
        shortened_cells: list.shortened_cells(),
        workbook: None,
    };
    Ok((sheet, holders))
}

/// `POST /v1/campaigns/{id}/links/withdraw`
pub(crate) async fn withdraw(write: Arc<Write>) -> Result<Plan, Problem> {
    let (WithdrawLinks { link_users, all }, id) = (write.body()?, &write.variable);
    write.campaign(id, |_| ())?;
    if all != link_users.is_empty() {
        return Err(Problem::invalid("send either link_users or all=true").field("all"));
    }
    let users: Vec<_> =
        if all { vec![None] } else { user_ids(&write, &link_users)?.into_iter().map(Some).collect() };
    write.app.flow.refresh_settings().await?;
    let has_none =
        |user: &&String| write.app.flow.settings().link_spelling(write.app.link_holder(id, user).0).is_none();
    if let Some(user) = users.iter().flatten().find(has_none) {
        let why = format!(
            "{user} has no link to {id}, so nothing was withdrawn. If a restore has lost the link, make it again first"
        );
        return Err(no_effect(why).field("link_users"));
    }
    let marks = Vec::from_iter(HashSet::<_>::from_iter(
        users.iter().map(|user| write.app.link_mark(id, user.as_deref())),
    ));
    let users = (!all).then_some(marks.len());
    let work = Work { count: users.map(|users| users as u64), ..work("withdraw_links", Some(id)) };
    let answer = Done::new(WithdrawnLinks { campaign: id.clone(), users });
    Ok(Plan::checked(work, answer.clone(), async move {
        write.app.flow.refresh_settings().await?;
        write.app.with_settings(move |settings| settings.withdraw_links(&marks)).await?;
        Ok(answer)
    }))
}
