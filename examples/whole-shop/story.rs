//! Acts 1 to 6. Each prints what it has measured.

use std::{
    collections::BTreeSet,
    sync::mpsc::{self, Sender},
    thread,
    time::{Duration, Instant},
};

use anyhow::Context;
use serde_json::{Value, json};

use crate::{
    crowd::press_at_once,
    services::{
        checkout::{self, Order},
        counting, coupons,
    },
    shop::{Shop, client},
};

/// The points of each review. An old version of the app sends them as a string.
pub(crate) const POINTS: i64 = 100;
const ENDED: [&str; 3] = ["completed", "compensated", "needs_attention"];

/// What the customers were told, and what they did. The tally compares the tables with it.
#[derive(Default)]
pub(crate) struct Facts {
    /// By campaign.
    pub(crate) winners: Vec<(&'static str, BTreeSet<i64>)>,
    /// The orders that the checkout has committed.
    pub(crate) orders: Vec<Order>,
    pub(crate) reviews: i64,
}

impl Facts {
    pub(crate) fn count_winners(&self) -> i64 {
        self.winners.iter().map(|(_, winners)| winners.len() as i64).sum()
    }
}

pub(crate) fn tell(shop: &mut Shop) -> anyhow::Result<Facts> {
    let mut facts = Facts::default();
    oversell(shop)?;
    rush(shop, &mut facts)?;
    inform_other_services(shop, &facts)?;

    let customers = Vec::from_iter(facts.winners[0].1.iter().copied());
    let (early, late) = customers.split_at(customers.len() / 2);
    fulfil_orders(shop, &mut facts, early)?;
    repair_a_poison_message(shop, &mut facts)?;
    crash(shop, &mut facts, late)?;
    Ok(facts)
}

fn oversell(shop: &mut Shop) -> anyhow::Result<()> {
    let Shop { crowd, stock, .. } = *shop;
    println!(
        "1. The problem\n   {crowd} people want {stock} coupons. The shop counts its rows, and then inserts one."
    );
    press_at_once(crowd, || shop.connect(), |db, member| counting::claim(db, member, stock))?;

    match shop.db.count("counted_coupon")? {
        rows if rows > stock => println!("   It has given out {rows} coupons: {} too many.", rows - stock),
        rows => {
            println!("   It has given out {rows} coupons. This time, no two requests met at the last one.")
        }
    }
    Ok(())
}

fn rush(shop: &mut Shop, facts: &mut Facts) -> anyhow::Result<()> {
    let Shop { crowd, stock, issue_rate, .. } = *shop;
    println!(
        "\n2. The rush\n   The same people claim through Dibs, which may write {issue_rate} rows a second."
    );
    create_campaign(shop, "summer")?;

    let start = Instant::now();
    let (won, winners) = mpsc::channel();
    claim_all(&shop.url, crowd, "summer", won)?;
    let answered = start.elapsed();
    let winners = BTreeSet::from_iter(winners);
    println!("   {} won, and {} were told that it is sold out.", winners.len(), crowd - winners.len() as i64);
    println!(
        "   Responses: {}. The table had {} rows by then.",
        rate(crowd, answered),
        shop.db.count("member_coupon")?
    );

    shop.wait_for(stock, "rows", |shop| shop.db.count("member_coupon"))?;
    println!("   Rows:      {}.", rate(shop.db.count("member_coupon")?, start.elapsed()));
    facts.winners.push(("summer", winners));
    Ok(())
}

fn inform_other_services(shop: &mut Shop, facts: &Facts) -> anyhow::Result<()> {
    println!(
        "\n3. Other services\n   Dibs publishes an event for each row, and two consumer groups read them."
    );
    wait_for_events(shop, facts)?;
    for group in ["notifier", "statistics"] {
        let (events, duplicates) = (shop.count_handled(group, "issued"), shop.count_duplicates(group));
        println!("   The group {group} got {events} coupon events, and {duplicates} of them twice.");
    }
    println!(
        "   The example delivers duplicates on purpose. There are {} notifications.",
        shop.db.count("notifications")?
    );
    Ok(())
}

fn fulfil_orders(shop: &mut Shop, facts: &mut Facts, customers: &[i64]) -> anyhow::Result<()> {
    println!(
        "\n4. Outbox and saga\n   Winners order with their coupons. Each order commits together with its outbox row."
    );
    let rolled_back = place_orders(shop, facts, customers)?;
    println!(
        "   {} orders committed. {rolled_back} were rolled back, because their coupon was used.",
        facts.orders.len()
    );

    wait_for_outcomes(shop, facts)?;
    println!("   The relay published them, and {} sagas ran.", shop.count_sagas(&ENDED)?);
    println!(
        "   {} parcels were sent. {} sagas were compensated: {} declined cards, and {} refunds for undeliverable parcels.",
        shop.db.count("parcels WHERE state = 'sent'")?,
        shop.count_sagas(&["compensated"])?,
        shop.db.count("payments WHERE state = 'declined'")?,
        shop.db.count("payments WHERE state = 'refunded'")?,
    );
    Ok(())
}

fn repair_a_poison_message(shop: &mut Shop, facts: &mut Facts) -> anyhow::Result<()> {
    println!(
        "\n5. A poison message\n   Three members write a review. The first has the points \"{POINTS}\", as a string."
    );
    for points in [json!(POINTS.to_string()), json!(POINTS), json!(POINTS)] {
        facts.reviews += 1;
        checkout::review(&mut shop.db, facts.reviews, &points)?;
    }
    shop.wait_for(facts.reviews - 1, "reviews", |shop| Ok(shop.count_handled("points", "written")))?;

    let broker = shop.broker.clone();
    let topic = ["--topic", "outbox.event.review", "--bootstrap-server", &broker];
    let shown = shop.dibs(&[&["dead-letter", "show", "--json"][..], &topic].concat())?;
    let letters: Value = serde_json::from_str(&shown)?;
    println!(
        "   {} got their points. The other review was dead-lettered: {}",
        shop.db.count("points")?,
        letters[0]["message"].as_str().context("no review was dead-lettered")?
    );

    let filter = ".points |= tonumber";
    shop.dibs(&[&["dead-letter", "replay", "--transform", filter, "--execute"][..], &topic].concat())?;
    shop.wait_for(facts.reviews, "reviews", |shop| Ok(shop.count_handled("points", "written")))?;
    println!(
        "   After `dibs dead-letter replay --transform '{filter}'`, {} have their points.",
        shop.db.count("points")?
    );
    Ok(())
}

fn crash(shop: &mut Shop, facts: &mut Facts, customers: &[i64]) -> anyhow::Result<()> {
    println!("\n6. A crash\n   A second rush begins, while the other winners order.");
    create_campaign(shop, "autumn")?;
    let ended_before = facts.orders.len() as i64;
    place_orders(shop, facts, customers)?;
    shop.wait_for(ended_before + 1, "ended sagas", |shop| shop.count_sagas(&ENDED))?;

    let (url, crowd, stock) = (shop.url.clone(), shop.crowd, shop.stock);
    let (won, responses) = mpsc::channel();
    let rush = thread::spawn(move || claim_all(&url, crowd, "autumn", won));
    let mut winners = BTreeSet::from_iter(responses.iter().take(stock as usize / 4));

    let killed_at = Instant::now();
    ["serve", "relay"].into_iter().for_each(|name| shop.processes.kill(name));
    winners.extend(responses.try_iter());
    println!(
        "   kill -9 of Dibs and its relay: {} of {stock} winners had a response, {} had a row, and {} orders were open.",
        winners.len(),
        shop.db.count("member_coupon WHERE campaign = 'autumn'")?,
        shop.db.count("orders WHERE state = 'placed'")?,
    );
    shop.start_dibs()?;
    println!(
        "   Dibs was back after {:.1} s. The shop repeats each claim until it has a response.",
        killed_at.elapsed().as_secs_f64()
    );

    rush.join().expect("no request panics")?;
    winners.extend(responses);
    facts.winners.push(("autumn", winners));

    wait_for_outcomes(shop, facts)?;
    wait_for_events(shop, facts)?;
    println!(
        "   In the end, {} had won, and {} more sagas had ended.",
        facts.winners[1].1.len(),
        shop.count_sagas(&ENDED)? - ended_before
    );
    Ok(())
}

fn create_campaign(shop: &Shop, id: &str) -> anyhow::Result<()> {
    let stock = shop.stock.to_string();
    shop.dibs(&["campaign", "create", id, "--stock", &stock, "--service-cancels", "--url", &shop.url])
        .map(drop)
}

/// Lets the crowd claim, and sends each winner as soon as the response has arrived.
fn claim_all(url: &str, crowd: i64, campaign: &str, won: Sender<i64>) -> anyhow::Result<()> {
    press_at_once(
        crowd,
        || client(url),
        |dibs, member| {
            if coupons::claim(dibs, campaign, member)? {
                won.send(member)?;
            }
            Ok(())
        },
    )
}

/// Of ten customers, one has an expired card, one lives abroad, and one tries to use the coupon twice.
/// Returns the number of orders that were rolled back.
fn place_orders(shop: &mut Shop, facts: &mut Facts, customers: &[i64]) -> anyhow::Result<usize> {
    let mut rolled_back = 0;
    for (index, &member) in customers.iter().enumerate() {
        for attempt in 0..if index % 10 == 0 { 2 } else { 1 } {
            let order = Order {
                number: member * 10 + attempt,
                member,
                campaign: "summer".into(),
                card: if index % 10 == 3 { "expired" } else { "valid" }.into(),
                address: if index % 10 == 6 { "abroad" } else { "Seoul" }.into(),
            };
            match checkout::place(&mut shop.db, &order)? {
                true => facts.orders.push(order),
                false => rolled_back += 1,
            }
        }
    }
    Ok(rolled_back)
}

fn wait_for_events(shop: &mut Shop, facts: &Facts) -> anyhow::Result<()> {
    for group in ["notifier", "statistics"] {
        shop.wait_for(
            facts.count_winners(),
            "coupon events",
            |shop| Ok(shop.count_handled(group, "issued")),
        )?;
    }
    Ok(())
}

fn wait_for_outcomes(shop: &mut Shop, facts: &Facts) -> anyhow::Result<()> {
    let count = |shop: &mut Shop| Ok(ENDED.iter().map(|state| shop.count_handled("orders", state)).sum());
    shop.wait_for(facts.orders.len() as i64, "outcomes of sagas", count)
}

/// Such as `300 in 4.0 s, 75 a second`.
fn rate(count: i64, time: Duration) -> String {
    format!("{count} in {:.1} s, {:.0} a second", time.as_secs_f64(), count as f64 / time.as_secs_f64())
}
