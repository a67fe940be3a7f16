//! Kills a process in the middle of an event, and compares what people were told with the rows.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use serde_json::json;

use super::{
    CONNECTIONS, PEOPLE, STOCK,
    backend::Backend,
    stack::{Shop, Stack},
};
use crate::http::Connection;

const PATIENCE: Duration = Duration::from_secs(180);
/// The rows count as complete after this time without a new one.
const QUIET: Duration = Duration::from_secs(10);

type Crash = fn(&Stack, Shop) -> anyhow::Result<Shop>;

pub(super) fn compare(stack: &Stack, shops: Vec<Shop>) -> anyhow::Result<()> {
    println!(
        "\n| behind the controller | kill -9 after {} of {STOCK} wins | rows | won without a row | row without being told |",
        STOCK / 2
    );
    println!("| --- | --- | ---: | ---: | ---: |");
    for shop in shops {
        let shop = if shop.backend == Backend::Dibs {
            run_with_crash(stack, shop, "Dibs", Stack::crash_counter)?
        } else {
            let shop = run_with_crash(stack, shop, "Redis, without persistence", Stack::crash_counter)?;
            stack.make_redis_durable()?;
            run_with_crash(stack, shop, "Redis, with `appendfsync always`", Stack::crash_counter)?
        };
        run_with_crash(stack, shop, "the application", Stack::crash_shop)?;
    }
    Ok(())
}

/// Runs one event, prints its row of the table, and returns the shop after the crash.
fn run_with_crash(stack: &Stack, shop: Shop, victim: &str, crash: Crash) -> anyhow::Result<Shop> {
    let campaign = stack.open_event(&shop)?;
    let (shop, told) = rush(shop.address, &campaign, || crash(stack, shop))?;
    let is_dibs = shop.backend == Backend::Dibs;
    let table = if is_dibs { "ledger.coupons" } else { "public.coupons" };
    let query = format!("SELECT user_id FROM {table} WHERE campaign_id = '{campaign}'");
    let rows = read_owners(&stack.postgres.service.url, &query)?;
    let owners = BTreeSet::from_iter(rows.iter().cloned());
    let (lost, untold) = (told.difference(&owners).count(), owners.difference(&told).count());
    println!("| {} | {victim} | {} | {lost} | {untold} |", shop.backend.name(), rows.len());
    ensure!(!is_dibs || rows.len() == STOCK && told == owners, "Dibs is not exact");
    Ok(shop)
}

/// Returns the shop after its crash, and the people who were told that they won.
fn rush(
    address: SocketAddr,
    campaign: &str,
    crash: impl FnOnce() -> anyhow::Result<Shop>,
) -> anyhow::Result<(Shop, BTreeSet<String>)> {
    let (winners, told) = mpsc::channel();
    thread::scope(|scope| {
        let lane = |first: usize| {
            let winners = winners.clone();
            scope.spawn(move || {
                claim_in_turn(address, campaign, (first..PEOPLE).step_by(CONNECTIONS as usize), &winners)
            })
        };
        let lanes = Vec::from_iter((0..CONNECTIONS as usize).map(lane));
        drop(winners);
        let mut all = BTreeSet::from_iter(told.iter().take(STOCK / 2));
        let shop = crash()?;
        all.extend(told);
        lanes.into_iter().try_for_each(|lane| lane.join().expect("claiming does not panic"))?;
        Ok((shop, all))
    })
}

/// Each person claims again until the shop responds.
fn claim_in_turn(
    address: SocketAddr,
    campaign: &str,
    people: impl Iterator<Item = usize>,
    winners: &mpsc::Sender<String>,
) -> anyhow::Result<()> {
    let (path, start, mut open) = (format!("/v1/campaigns/{campaign}/claims"), Instant::now(), None);
    for user in people.map(|person| format!("p{person}")) {
        let mut attempt = || {
            let mut connection = open.take().or_else(|| Connection::open(address).ok())?;
            let status = connection.call("POST", &path, "", Some(&json!({ "user": user }))).ok()?.status;
            open = Some(connection);
            (status < 300).then_some(status)
        };
        let status = loop {
            ensure!(start.elapsed() < PATIENCE, "the shop does not recover");
            match attempt() {
                Some(status) => break status,
                None => thread::sleep(Duration::from_millis(500)),
            }
        };
        if status == 201 {
            winners.send(user)?;
        }
    }
    Ok(())
}

fn read_owners(url: &str, query: &str) -> anyhow::Result<Vec<String>> {
    let url = url.parse().ok().context("an invalid URL")?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut db = dibs_sql::Connection::open(&url, None).await?;
        loop {
            let before = db.query_texts(query).await?.len();
            tokio::time::sleep(QUIET).await;
            let rows = db.query_texts(query).await?;
            if rows.len() == before {
                return Ok(rows.into_iter().flatten().flatten().collect());
            }
        }
    })
}
