//! Act 7: compares the shop's own tables with what its customers were told.

use serde_json::Value;

use crate::{
    services::checkout::Order,
    shop::Shop,
    story::{Facts, POINTS},
};

/// The code of a row that the story adds behind the back of Dibs.
const PLANTED: &str = "PLANTED";

/// What is counted, what it must be, and what it is.
type Line = (&'static str, i64, i64);

/// Returns whether everything adds up.
pub(crate) fn check(shop: &mut Shop, facts: &Facts) -> anyhow::Result<bool> {
    println!("\n7. The tally\n   {:<52}{:>9}{:>9}", "", "expected", "found");
    let lines = [count_coupons(shop, facts)?, count_orders(shop, facts)?, ask_dibs(shop)?].concat();
    for (what, expected, found) in &lines {
        println!("   {what:<52}{expected:>9}{found:>9}{}", if expected == found { "" } else { "  WRONG" });
    }

    let adds_up = lines.iter().all(|(_, expected, found)| expected == found);
    println!("\n{}", if adds_up { "Everything adds up." } else { "It does NOT add up." });
    Ok(adds_up)
}

fn count_coupons(shop: &mut Shop, facts: &Facts) -> anyhow::Result<Vec<Line>> {
    let db = &mut shop.db;
    let winners = facts.count_winners();
    let mut with_row = 0;
    for (campaign, members) in &facts.winners {
        let members = Vec::from_iter(members.iter().map(i64::to_string)).join(", ");
        with_row +=
            db.count(&format!("member_coupon WHERE campaign = '{campaign}' AND member_id IN ({members})"))?;
    }
    let counted = db.text("SELECT coupons FROM statistics", &[])?.unwrap_or_default().parse()?;

    Ok(vec![
        ("winners, of two stocks", 2 * shop.stock, winners),
        ("coupon rows", winners, db.count("member_coupon")?),
        ("winners with their row", winners, with_row),
        ("notifications", winners, db.count("notifications")?),
        (
            "rows with a notification",
            winners,
            db.count("member_coupon WHERE code IN (SELECT code FROM notifications)")?,
        ),
        ("coupons in the statistics", winners, counted),
        ("reviews with their points", facts.reviews, db.count(&format!("points WHERE amount = {POINTS}"))?),
    ])
}

fn count_orders(shop: &mut Shop, facts: &Facts) -> anyhow::Result<Vec<Line>> {
    let count = |is_one: fn(&Order) -> bool| facts.orders.iter().filter(|order| is_one(order)).count() as i64;
    let orders = count(|_| true);
    let declined = count(|order| order.card == "expired");
    let refunded = count(|order| order.address == "abroad");
    let completed = orders - declined - refunded;

    let sagas = shop.get("/v1/sagas?limit=1")?["matching"].as_i64().unwrap_or(0);
    let db = &mut shop.db;
    let paid_and_sent = "orders WHERE state = 'completed' \
        AND number IN (SELECT order_number FROM payments WHERE state = 'charged') \
        AND number IN (SELECT order_number FROM parcels WHERE state = 'sent')";
    Ok(vec![
        ("orders", orders, db.count("orders")?),
        ("sagas, none for a rolled-back order", orders, sagas),
        ("charges", completed + refunded, db.count("payments WHERE state IN ('charged', 'refunded')")?),
        ("refunds", refunded, db.count("payments WHERE state = 'refunded'")?),
        ("parcels", completed, db.count("parcels WHERE state = 'sent'")?),
        ("completed orders with a charge and a parcel", completed, db.count(paid_and_sent)?),
        ("cancelled orders", declined + refunded, db.count("orders WHERE state = 'cancelled'")?),
        (
            "orders that name their declined card",
            declined,
            db.count("orders WHERE reason = 'the payment is declined'")?,
        ),
        ("used coupons", completed, db.count("member_coupon WHERE status = 'USED'")?),
    ])
}

fn ask_dibs(shop: &mut Shop) -> anyhow::Result<Vec<Line>> {
    let (audit, _) = shop.processes.run(&["audit", "--url", &shop.url])?;
    let (status, _) = shop.processes.run(&["status", "--url", &shop.url])?;

    let row =
        "INSERT INTO member_coupon (member_id, campaign, code, status) VALUES (0, 'summer', ?, 'ISSUED')";
    shop.db.execute(row, &[PLANTED.into()])?;
    let separator = if shop.database.contains('?') { '&' } else { '?' };
    let table = format!("{}{separator}table=member_coupon&key=code", shop.database);
    let (_, report) = shop.processes.run(&[
        "reconcile",
        "--left",
        &shop.url,
        "--right",
        &table,
        "--settle",
        "0s",
        "--json",
    ])?;
    shop.db.execute("DELETE FROM member_coupon WHERE code = ?", &[PLANTED.into()])?;

    let report: Value = serde_json::from_str(&report)?;
    let differences = report["differences"].as_array().map_or(&[][..], Vec::as_slice);
    let planted = differences.iter().filter(|difference| difference["key"] == PLANTED).count() as i64;
    Ok(vec![
        ("exit code of `dibs audit`", 0, audit.into()),
        ("exit code of `dibs status`", 0, status.into()),
        ("planted rows that `dibs reconcile` finds", 1, planted),
        ("other differences that it finds", 0, differences.len() as i64 - planted),
    ])
}
