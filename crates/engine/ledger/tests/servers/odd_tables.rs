//! Tables that do something else than they are told. In each, every coupon has exactly its row, or is
//! rejected alone with a reason.
//!
//! Another client reads the rows back.

use std::assert_matches;

use dibs_conformance::history::coupon;
use dibs_ledger::{
    AnyLedger, Change, ChangeDetails, Coupon, CouponStatus, Ledger, LedgerBatch, LedgerError, ServerOptions,
    Usage, Withdrawal,
};
use dibs_model::Timestamp;
use serde_json::json;

use crate::{Server, admin::Admin, setup::on_every_server};

/// Each table treats at most one of them badly.
const USERS: [&str; 5] = ["kim", "여름손님", "odd", "star🌟", "Kim"];

/// How a table differs from a plain one.
struct Oddity {
    member: &'static str,
    /// `{t}` stands for the table.
    after_creation: Vec<String>,
    refused: &'static [&'static str],
}

/// A trigger that does something with the new row of the user `odd`.
fn trigger(server: Server, when: &str, action: &str) -> Oddity {
    let body = format!("IF NEW.member_id = 'odd' THEN {action}; END IF");
    let after_creation = match server {
        Server::Postgres => vec![
            format!(
                "CREATE FUNCTION {{t}}_f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body}; RETURN NEW; END $$"
            ),
            format!(
                "CREATE TRIGGER odd {when} INSERT ON {{t}} FOR EACH ROW WHEN (pg_trigger_depth() = 0) EXECUTE FUNCTION {{t}}_f()"
            ),
        ],
        _ => vec![format!("CREATE TRIGGER {{t}}_odd {when} INSERT ON {{t}} FOR EACH ROW BEGIN {body}; END")],
    };
    Oddity { member: text_type(server), after_creation, refused: &["odd"] }
}

fn text_type(server: Server) -> &'static str {
    if server == Server::Postgres { "text" } else { "varchar(40) CHARACTER SET utf8mb4" }
}

fn oddities(server: Server) -> Vec<Oddity> {
    let typed = |member, refused| Oddity { member, after_creation: Vec::new(), refused };
    let earlier_row =
        "INSERT INTO {t} (member_id, campaign, code, status) VALUES ('odd', 'c', 'OF-LAST-YEAR', 'ISSUED')";
    let mut all = vec![
        typed(text_type(server), &[]),
        Oddity { after_creation: vec![earlier_row.into()], ..typed(text_type(server), &["odd"]) },
    ];
    all.extend(match server {
        Server::Postgres => vec![
            trigger(server, "BEFORE", "RETURN NULL"),
            trigger(server, "BEFORE", "NEW.code := 'another'"),
            trigger(server, "BEFORE", "NEW.member_id := 'ODD'"),
            trigger(server, "AFTER", "INSERT INTO {t} SELECT NEW.*"),
            trigger(server, "AFTER", "DELETE FROM {t} WHERE member_id = 'odd'"),
            trigger(server, "BEFORE", "PERFORM 1 FROM no_such_table"),
            trigger(server, "BEFORE", "RAISE SQLSTATE '57P03'"),
        ],
        Server::Mariadb | Server::Mysql => vec![
            typed("varchar(40) CHARACTER SET utf8mb3", &["star🌟"]),
            typed("varchar(40) CHARACTER SET euckr", &["star🌟"]),
            typed("varchar(40) CHARACTER SET latin1", &["여름손님", "star🌟"]),
            trigger(server, "BEFORE", "SET NEW.code = 'another'"),
            trigger(server, "BEFORE", "SET NEW.member_id = 'ODD'"),
            trigger(server, "BEFORE", "SET @x = (SELECT 1 FROM no_such_table)"),
            trigger(server, "BEFORE", "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 9001"),
        ],
    });
    all
}

/// A table of the shop, and a ledger that writes it.
struct Shop {
    server: Server,
    table: String,
    admin: Admin,
    ledger: AnyLedger,
    epoch: u64,
    next: u64,
}

impl Shop {
    async fn open(server: Server, oddity: &Oddity) -> Shop {
        let (table, mut admin) = (format!("{}_shop", server.place().name), Admin::connect(server).await);
        let times = match server {
            Server::Postgres => "issued_at timestamptz, created_at timestamp DEFAULT now()",
            _ => "issued_at timestamp(3) NULL, created_at datetime DEFAULT CURRENT_TIMESTAMP",
        };
        let columns = format!(
            "member_id {} NOT NULL, campaign varchar(20), code varchar(40), status varchar(9)",
            oddity.member
        );
        admin.run(&format!("CREATE TABLE {table} ({columns}, {times})")).await;
        admin.run(&format!("CREATE INDEX {table}_member ON {table} (member_id)")).await;
        if server == Server::Postgres {
            admin.run(&format!("ALTER TABLE {table} OWNER TO dibs")).await;
        }
        for statement in &oddity.after_creation {
            admin.run(&statement.replace("{t}", &table)).await;
        }
        let status = json!({ "issued": "ISSUED", "cancelled": "CANCELLED" });
        let columns = json!({ "member_id": "user", "campaign": "campaign", "code": "code", "status": status, "issued_at": "valid_until" });
        let settings = json!({
            "table": table, "key": ["member_id", "campaign"], "time_zone": "Asia/Seoul",
            "checkout_updates_conditionally": true, "columns": columns,
        });
        let url = if server == Server::Mariadb {
            server.place().url_with_own_user().await
        } else {
            server.place().url()
        };
        let (url, settings) = (url.parse().unwrap(), serde_json::from_value(settings).unwrap());
        let ledger = AnyLedger::open_later_with(&url, &ServerOptions::default(), Some(settings)).unwrap();
        let epoch = ledger.acquire(0).await.unwrap().epoch;
        Shop { server, table, admin, ledger, epoch, next: 1 }
    }

    /// Writes changes in one batch, and leaves the rejected ones out, as the issuer does. Returns their
    /// indexes.
    async fn write(&mut self, changes: Vec<Change>) -> Vec<usize> {
        let (first, to) = (self.next, self.next + changes.len() as u64);
        let (from, changes) = (if first == 1 { 0 } else { first }, (first..).zip(changes).collect());
        let mut batch = LedgerBatch { epoch: self.epoch, from, to, changes, ..LedgerBatch::default() };
        let mut refused = Vec::new();
        while let Err(error) = self.ledger.commit(&batch).await {
            let LedgerError::Permanent { offset, .. } = error else {
                panic!("{} stops all coupons: {error}", self.table)
            };
            batch.changes.retain(|(own, _)| *own != offset);
            refused.push((offset - first) as usize);
        }
        self.next = to;
        refused
    }

    async fn count(&mut self, condition: &str) -> i64 {
        self.admin.number(&format!("SELECT count(*) FROM {} WHERE {condition}", self.table)).await
    }

    /// The condition for the row of a coupon. It does not depend on the character set of the client.
    fn row_of(&self, coupon: &Coupon) -> String {
        let bytes: String = coupon.user.bytes().map(|byte| format!("{byte:02x}")).collect();
        let (user, end) = match self.server {
            Server::Postgres => {
                ("encode(convert_to(member_id, 'UTF8'), 'hex')", "extract(epoch FROM issued_at)")
            }
            _ => ("lower(hex(CONVERT(member_id USING utf8mb4)))", "UNIX_TIMESTAMP(issued_at)"),
        };
        format!(
            "{user} = '{bytes}' AND code = '{}' AND {end} * 1000 = {END_MS}",
            coupon.code.as_deref().unwrap()
        )
    }
}

const END_MS: i64 = 1_795_000_000_123;

fn coupons() -> Vec<Coupon> {
    let won = |(rank, user): (u32, &str)| Coupon {
        user: user.into(),
        valid_until: Some(Timestamp(END_MS)),
        ..coupon("c", rank, 0, rank.into())
    };
    (1..).zip(USERS).map(won).collect()
}

async fn plain_shop(server: Server) -> Shop {
    let mut shop = Shop::open(server, &oddities(server)[0]).await;
    assert_eq!(shop.write(coupons().into_iter().map(Change::Issued).collect()).await, [0; 0]);
    shop
}

fn cancel_all() -> Vec<Change> {
    coupons()
        .iter()
        .map(|coupon| Change::Cancelled {
            campaign: "c".into(),
            rank: coupon.rank,
            details: ChangeDetails::default(),
        })
        .collect()
}

async fn check_oddities(server: Server) {
    for oddity in oddities(server) {
        let mut shop = Shop::open(server, &oddity).await;
        let refused = shop.write(coupons().into_iter().map(Change::Issued).collect()).await;
        let what = format!("{} {:?}", oddity.member, oddity.after_creation);
        assert_eq!(Vec::from_iter(refused.iter().map(|index| USERS[*index])), oddity.refused, "{what}");
        for (index, coupon) in coupons().iter().enumerate() {
            let rows = shop.count(&shop.row_of(coupon)).await;
            assert_eq!(rows, i64::from(!refused.contains(&index)), "rows of {} in {what}", coupon.user);
        }
    }
}

async fn check_defaults(server: Server) {
    let mut shop = plain_shop(server).await;
    let minutes = match server {
        Server::Postgres => "extract(epoch FROM now() AT TIME ZONE 'Asia/Seoul' - created_at) / 60",
        Server::Mariadb => "TIMESTAMPDIFF(MINUTE, created_at, UTC_TIMESTAMP() + INTERVAL 9 HOUR)",
        Server::Mysql => "TIMESTAMPDIFF(MINUTE, created_at, NOW())",
    };
    assert_eq!(shop.count(&format!("abs({minutes}) < 30")).await, 5);
    assert_eq!(shop.ledger.compare_table(coupons()).await.unwrap().differences, [""; 0]);
}

async fn check_locked_row(server: Server) {
    let (mut shop, mut checkout) = (plain_shop(server).await, Admin::connect(server).await);
    if server != Server::Postgres {
        checkout.run("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED").await;
    }
    checkout.run("BEGIN").await;
    checkout.run(&format!("UPDATE {} SET status = 'USED' WHERE member_id = 'odd'", shop.table)).await;
    assert_eq!(shop.write(cancel_all()).await, [2]);
    assert_eq!(shop.count("status = 'CANCELLED'").await, 4);
}

async fn check_state_of_shop(server: Server) {
    let mut shop = plain_shop(server).await;
    shop.admin.run(&format!("UPDATE {} SET status = 'USED' WHERE member_id = 'odd'", shop.table)).await;
    assert_eq!(shop.write(cancel_all()).await, [0; 0]);
    assert_eq!((shop.count("status = 'USED'").await, shop.count("status = 'CANCELLED'").await), (1, 4));
    let stored = shop.ledger.coupons_claimed(0, 0, 10).await.unwrap();
    let differences = shop.ledger.compare_table(stored).await.unwrap().differences;
    assert_matches!(&differences[..], [only] if only.contains("status is USED"), "{differences:?}");
}

async fn check_missing_table(server: Server) {
    let mut shop = plain_shop(server).await;
    shop.admin.run(&format!("DROP TABLE {}", shop.table)).await;
    let changes = (shop.next..).zip(cancel_all()).collect();
    let batch = LedgerBatch {
        epoch: shop.epoch,
        from: shop.next,
        to: shop.next + 5,
        changes,
        ..LedgerBatch::default()
    };
    let error = shop.ledger.commit(&batch).await.unwrap_err();
    assert_matches!(error, LedgerError::Broken(_), "{error}");
}

/// An update of the shop also changes the time of the claim. PostgreSQL's table has an id, and MySQL's has
/// `ON UPDATE`.
async fn check_changes_of_shop(server: Server) {
    let (place, mut admin) = (server.place(), Admin::connect(server).await);
    let table = format!("{}_shop", place.name);
    let columns = "member_id varchar(40), campaign varchar(20), status varchar(9), turn bigint DEFAULT '0'";
    admin
        .run(&match server {
            Server::Postgres => format!(
                "CREATE TABLE {table} (id bigserial PRIMARY KEY, {columns}, issued_at timestamp, ends timestamp); \
                 ALTER TABLE {table} OWNER TO dibs"
            ),
            Server::Mariadb | Server::Mysql => format!(
                "CREATE TABLE {table} ({columns}, issued_at timestamp NOT NULL DEFAULT current_timestamp ON UPDATE \
                 current_timestamp, ends datetime) CHARACTER SET utf8mb4"
            ),
        })
        .await;
    let columns = json!({
        "member_id": "user", "campaign": "campaign", "status": { "issued": "ISSUED" }, "issued_at": "claimed_at", "ends": "valid_until",
    });
    let settings = json!({
        "table": table, "key": ["member_id", "campaign"], "time_zone": "UTC", "checkout_reads_expiry": true,
        "checkout_updates_conditionally": true, "columns": columns,
    });
    let (url, settings) = (place.url().parse().unwrap(), serde_json::from_value(settings).unwrap());
    let ledger = AnyLedger::open_later_with(&url, &ServerOptions::default(), Some(settings)).unwrap();
    let epoch = ledger.acquire(0).await.unwrap().epoch;
    let mut shop = Shop { server, table: table.clone(), admin, ledger, epoch, next: 1 };
    let mut all = coupons()[..4].to_vec();
    assert_eq!(shop.write(all.iter().cloned().map(Change::Issued).collect()).await, [0; 0]);
    let touch = if server == Server::Postgres { ", issued_at = now()" } else { "" };
    shop.admin.run(&format!("UPDATE {table} SET ends = '2036-01-01'{touch} WHERE member_id = 'kim'")).await;
    shop.admin.run(&format!("DELETE FROM {table} WHERE member_id = 'odd'")).await;

    all.iter_mut().for_each(|coupon| coupon.valid_until = Some(Timestamp(1_893_456_000_000)));
    let rewrite = |coupon: &Coupon| Change::Rewritten { coupon: Box::new(coupon.clone()), event: None };
    assert_eq!(shop.write(all.iter().map(rewrite).collect()).await, [0; 0]);
    assert_eq!((shop.count("ends = '2036-01-01'").await, shop.count("ends = '2030-01-01'").await), (1, 2));
    let found = shop.ledger.compare_table(all.clone()).await.unwrap();
    assert_eq!((found.differences, found.shop_changes.len()), (Vec::new(), 2), "{:?}", found.shop_changes);
    assert_eq!(
        (found.readings[0].valid_until, found.readings[2].usage),
        (Some(Timestamp(2_082_758_400_000)), Usage::Unknown)
    );

    let cancelled = vec![Coupon { status: CouponStatus::Cancelled, ..all[0].clone() }];
    for _ in 0..2 {
        assert_eq!(shop.ledger.withdraw(cancelled.clone()).await.unwrap(), [Withdrawal::Done]);
        assert_eq!(shop.count("member_id = 'kim' AND ends = '2000-01-01'").await, 1);
    }
}

on_every_server! {
    check_changes_of_shop as a_row_that_the_shop_has_changed_is_not_overwritten_and_can_be_cancelled,
    check_oddities as every_coupon_has_exactly_its_row_or_is_refused_alone,
    check_defaults as defaults_of_the_shop_get_its_local_time,
    check_locked_row as a_locked_row_holds_up_only_itself,
    check_state_of_shop as a_state_that_the_shop_has_written_stays_and_the_audit_reports_it,
    check_missing_table as no_coupon_is_blamed_for_a_missing_table,
}
