//! Tables that are put together from the columns that shops have. The start rejects a table with its faulty
//! column, or a coupon's whole life is right in it. Another client reads the rows back.

use std::assert_matches;

use dibs_conformance::history::coupon;
use dibs_ledger::{
    AnyLedger, Change, ChangeDetails, Coupon, CouponStatus, Ledger, LedgerBatch, OpenError, ReferenceProblem,
    ServerOptions, Withdrawal,
};
use dibs_model::Timestamp;
use serde_json::{Value, json};

use crate::{Place, Server, admin::Admin, setup::on_every_server};

/// Tables of each server in which every column fits. Each variant of a column occurs in one of them.
const TABLES: usize = 10;
/// Midnight at the end of 2030-03-01 in Seoul.
const END: Timestamp = Timestamp(1_898_607_600_000);

/// One way to define a column. `{t}` stands for the table.
#[derive(Clone, Default)]
struct Variant {
    definition: &'static str,
    source: Value,
    /// A statement before the table is created, and one after it.
    around: [&'static str; 2],
    /// What holds for the row of the first user while the coupon is issued, redeemed and cancelled.
    holds: [&'static str; 3],
}

fn variant(definition: &'static str, source: Value, holds: [&'static str; 3]) -> Variant {
    Variant { definition, source, holds, ..Variant::default() }
}

fn constant(definition: &'static str, source: Value, holds: &'static str) -> Variant {
    variant(definition, source, [holds; 3])
}

fn ids(server: Server) -> Vec<Variant> {
    let sequence = |before| Variant {
        around: [before, ""],
        ..constant("id bigint PRIMARY KEY", json!({ "sequence": "{t}_seq" }), "id = 101")
    };
    let mut all = vec![
        constant("id bigint PRIMARY KEY", json!("new_id"), "id > 0"),
        constant("id char(36) PRIMARY KEY", json!("new_id"), "id LIKE '%-7___-%'"),
    ];
    all.extend(match server {
        Server::Postgres => vec![
            constant("id bigint GENERATED ALWAYS AS IDENTITY", Value::Null, "id = 1"),
            constant("id uuid PRIMARY KEY", json!("new_id"), "id IS NOT NULL"),
            sequence("CREATE SEQUENCE {t}_seq START 101 INCREMENT 50; GRANT USAGE ON {t}_seq TO dibs"),
        ],
        Server::Mariadb | Server::Mysql => vec![
            constant("id bigint AUTO_INCREMENT PRIMARY KEY", Value::Null, "id = 1"),
            constant("id binary(16) PRIMARY KEY", json!("new_id"), "substr(hex(id), 13, 1) = '7'"),
            sequence(match server {
                Server::Mariadb => "CREATE SEQUENCE {t}_seq START WITH 101 INCREMENT BY 50",
                _ => "CREATE TABLE {t}_seq AS SELECT 101 AS next_val",
            }),
        ],
    });
    all
}

/// Each with the user ids that it takes, where `#` is the rank.
fn members(server: Server) -> Vec<(Variant, &'static str)> {
    const UUID: &str = "0190a8b2-0000-7000-8000-00000000000#";
    let member = |definition, holds, user| (constant(definition, json!("user"), holds), user);
    let mut all = vec![
        member("member bigint NOT NULL", "member = 9007199254740991", "900719925474099#"),
        member("member varchar(20)", "member = 'kim1'", "kim#"),
    ];
    all.extend(match server {
        Server::Postgres => [
            member("member uuid", "member::text LIKE '0190%1'", UUID),
            member("member text COLLATE \"C\"", "member = '손님1'", "손님#"),
        ],
        Server::Mariadb | Server::Mysql => [
            member("member binary(16)", "hex(member) LIKE '0190A8B2%1'", UUID),
            member("member varchar(9) COLLATE euckr_korean_ci", "hex(member) = 'BCD5B4D431'", "손님#"),
        ],
    });
    all
}

/// Each with what the shop's checkout sets.
fn states(server: Server) -> Vec<(Variant, &'static str)> {
    let words = json!({ "issued": "ISSUED", "redeemed": "USED", "cancelled": "CANCELLED" });
    let labels = ["state = 'ISSUED'", "state = 'USED'", "state = 'CANCELLED'"];
    let named = |definition| (variant(definition, words.clone(), labels), "state = 'USED'");
    let flag = if server == Server::Postgres { "state boolean NOT NULL" } else { "state bit NOT NULL" };
    let mut all = vec![
        named("state varchar(9) NOT NULL CHECK (state IN ('ISSUED', 'USED', 'CANCELLED'))"),
        (
            variant(
                "state smallint CHECK (state BETWEEN 0 AND 2)",
                json!({ "issued": 0, "cancelled": 2 }),
                ["state = 0", "state = 0", "state = 2"],
            ),
            "state = 1",
        ),
        (
            variant(flag, json!({ "issued": false, "cancelled": true }), ["NOT state", "NOT state", "state"]),
            "state = true",
        ),
        (
            variant(
                "state varchar(6) CHECK (state IN ('ISSUED', 'USED'))",
                json!({ "issued": "ISSUED", "redeemed": "USED" }),
                [labels[0], labels[1], labels[0]],
            ),
            "state = 'USED'",
        ),
    ];
    all.push(match server {
        Server::Postgres => (
            Variant {
                around: ["CREATE TYPE {t}_e AS ENUM ('ISSUED', 'USED', 'CANCELLED')", ""],
                ..named("state {t}_e").0
            },
            "state = 'USED'",
        ),
        Server::Mariadb | Server::Mysql => named("state enum('ISSUED','USED','CANCELLED') DEFAULT 'USED'"),
    });
    all
}

/// The variants of each further column.
fn others(server: Server) -> Vec<Vec<Variant>> {
    let is_postgres = server == Server::Postgres;
    let local = |postgres, mysql| if is_postgres { postgres } else { mysql };
    let end = |definition, holds| constant(definition, json!("valid_until"), holds);
    let while_cancelled = ["cancelled_at IS NULL", "cancelled_at IS NULL", "cancelled_at IS NOT NULL"];
    let while_used = ["order_id IS NULL", "order_id = '1001'", "order_id IS NULL"];
    let touch = local(
        "CREATE FUNCTION {t}_f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.updated_at := now(); RETURN NEW; END $$; \
         CREATE TRIGGER touch BEFORE UPDATE ON {t} FOR EACH ROW EXECUTE FUNCTION {t}_f()",
        "CREATE TRIGGER {t}_touch BEFORE UPDATE ON {t} FOR EACH ROW SET NEW.updated_at = now()",
    );
    let updated = |definition, source| constant(definition, source, "updated_at > '2026-01-01'");
    // A redemption and its undo come before the second look at the issued coupon.
    let versions = ["turn IN (0, 2)", "turn = 1", "turn = 3"];
    vec![
        ["turn bigint NOT NULL", "turn int"]
            .map(|definition| variant(definition, json!("version"), versions))
            .into(),
        vec![
            end("ends date NOT NULL", "ends = '2030-03-01'"),
            end(local("ends timestamp(6)", "ends datetime(6)"), "ends = '2030-03-02 00:00:00'"),
            end(
                local("ends timestamptz", "ends timestamp NULL"),
                local("extract(epoch FROM ends) = 1898607600", "unix_timestamp(ends) = 1898607600"),
            ),
            end("ends bigint", "ends = 1898607600000"),
        ],
        ["cancelled_at date", local("cancelled_at timestamp", "cancelled_at datetime")]
            .map(|definition| variant(definition, json!("cancelled_at"), while_cancelled))
            .into(),
        ["order_id bigint", "order_id varchar(64)"]
            .map(|definition| variant(definition, json!("order"), while_used))
            .into(),
        vec![
            updated(
                local("updated_at timestamp(6) NOT NULL", "updated_at datetime(6) NOT NULL"),
                json!("updated_at"),
            ),
            Variant {
                around: ["", touch],
                ..updated(local("updated_at timestamp", "updated_at datetime"), json!("updated_at"))
            },
            updated(
                local(
                    "updated_at timestamptz DEFAULT now()",
                    "updated_at datetime DEFAULT now() ON UPDATE now()",
                ),
                Value::Null,
            ),
        ],
    ]
}

/// Columns that keep every coupon from a part of its life.
fn misfits(server: Server) -> Vec<Variant> {
    let words = json!({ "issued": "ISSUED", "redeemed": "USED", "cancelled": "CANCELLED" });
    let misfit = |definition, source: &Value| variant(definition, source.clone(), [""; 3]);
    vec![
        misfit("odd varchar(6)", &words),
        misfit("odd varchar(9) CHECK (odd IN ('ISSUED', 'USED'))", &words),
        misfit("odd varchar(9) CHECK (odd <> 'USED')", &words),
        misfit("odd smallint", &json!({ "issued": 0, "cancelled": 99_999 })),
        misfit("odd decimal(4,2)", &json!({ "value": 100 })),
        misfit("odd bigint NOT NULL", &json!("order")),
        misfit("odd bigint, CHECK (odd IS NOT NULL)", &json!("cancelled_at")),
        misfit("odd bigint NOT NULL", &Value::Null),
        misfit("odd int", &json!("new_id")),
        misfit("odd varchar(9)", &json!("version")),
        misfit("odd bigint", &json!({ "sequence": "odd_seq" })),
        misfit(
            if server == Server::Postgres {
                "odd int GENERATED ALWAYS AS (1) STORED"
            } else {
                "odd int AS (1) STORED"
            },
            &json!("rank"),
        ),
    ]
}

/// A table of the shop, and a ledger that writes it.
struct Shop {
    table: String,
    admin: Admin,
    ledger: AnyLedger,
    batch: LedgerBatch,
}

impl Shop {
    async fn create(place: &Place, table: String, variants: &[Variant]) -> Shop {
        let (mut admin, named) =
            (Admin::connect(place.server).await, |text: &str| text.replace("{t}", &table));
        let definitions = Vec::from_iter(variants.iter().map(|variant| variant.definition)).join(", ");
        let create = format!("CREATE TABLE {{t}} (sale varchar(9), {definitions})");
        let grant =
            if place.server == Server::Postgres { "GRANT SELECT, INSERT, UPDATE ON {t} TO dibs" } else { "" };
        let around = |index: usize| variants.iter().map(move |variant| variant.around[index]);
        for statement in
            around(0).chain([&create, grant]).chain(around(1)).filter(|statement| !statement.is_empty())
        {
            admin.run(&named(statement)).await;
        }
        let mut columns = json!({ "sale": "campaign" });
        for variant in variants.iter().filter(|variant| !variant.source.is_null()) {
            columns[variant.definition.split(' ').next().unwrap()] = variant.source.clone();
        }
        let is_in_shop = columns["state"].is_object() && columns["state"]["redeemed"].is_null();
        let settings = json!({
            "table": "{t}", "key": ["member", "sale"], "time_zone": "Asia/Seoul", "checkout_in_shop": is_in_shop,
            "columns": columns,
        });
        let (url, settings) =
            (place.url().parse().unwrap(), serde_json::from_str(&named(&settings.to_string())).unwrap());
        let ledger = AnyLedger::open_later_with(&url, &ServerOptions::default(), Some(settings)).unwrap();
        Shop { table, admin, ledger, batch: LedgerBatch::default() }
    }

    async fn write(&mut self, changes: impl IntoIterator<Item = Change>) {
        let from = self.batch.to;
        self.batch = LedgerBatch {
            from,
            to: from + 10,
            changes: changes.into_iter().map(|change| (from + 9, change)).collect(),
            epoch: 1,
            ..LedgerBatch::default()
        };
        self.ledger.commit(&self.batch).await.unwrap();
    }

    async fn expect(&mut self, variants: &[Variant], stage: usize) {
        let holds = Vec::from_iter(variants.iter().map(|variant| variant.holds[stage])).join(" AND ");
        assert_eq!(
            self.admin.number(&format!("SELECT count(*) FROM {} WHERE {holds}", self.table)).await,
            1,
            "{holds}"
        );
    }
}

/// Deals out the variants of a column in a random order, so that each occurs and meets other neighbours with
/// each seed.
fn dealt<T: Clone>(mut variants: Vec<T>, random: &mut fastrand::Rng) -> impl Iterator<Item = T> + use<T> {
    random.shuffle(&mut variants);
    variants.into_iter().cycle()
}

async fn check_lives(server: Server) {
    let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
    let random = &mut fastrand::Rng::with_seed(seed);
    let mut further = Vec::from_iter(
        others(server).into_iter().chain([ids(server)]).map(|variants| dealt(variants, random)),
    );
    for ((member, users), (state, checkout)) in
        dealt(members(server), random).zip(dealt(states(server), random)).take(TABLES)
    {
        let variants =
            Vec::from_iter([member, state].into_iter().chain(further.iter_mut().flat_map(Iterator::next)));
        println!("seed {seed}: {:?}", Vec::from_iter(variants.iter().map(|variant| variant.definition)));
        let place = server.place();
        live(
            Shop::create(&place, format!("{}_shop", place.name), &variants).await,
            &variants,
            users,
            checkout,
        )
        .await;
    }
}

/// The first coupon is redeemed, issued again and cancelled. The shop uses the second one itself.
async fn live(mut shop: Shop, variants: &[Variant], users: &str, checkout: &str) {
    let won = |rank: u32| Coupon {
        user: users.replace('#', &rank.to_string()).into(),
        valid_until: Some(END),
        ..coupon("c", rank, 0, rank.into())
    };
    shop.ledger.acquire(0).await.unwrap();
    shop.write([1, 2].map(won).map(Change::Issued)).await;
    shop.expect(variants, 0).await;
    let details = ChangeDetails { order: Some("1001".into()), ..ChangeDetails::default() };
    shop.write([Change::Redeemed { campaign: "c".into(), rank: 1, by: "web".into(), at: END, details }])
        .await;
    shop.expect(variants, 1).await;
    shop.write([Change::Unredeemed { campaign: "c".into(), rank: 1, order: Some("1001".into()) }]).await;
    shop.expect(variants, 0).await;
    shop.admin
        .run(&format!("UPDATE {} SET {checkout} WHERE NOT ({})", shop.table, variants[0].holds[0]))
        .await;
    let details = ChangeDetails { cancelled_at: Some(END), ..ChangeDetails::default() };
    let cancelled =
        [1, 2].map(|rank| Coupon { status: CouponStatus::Cancelled, details: details.clone(), ..won(rank) });
    // The second call is that after a crash.
    for _ in 0..2 {
        assert_eq!(
            shop.ledger.withdraw(cancelled.to_vec()).await.unwrap(),
            [Withdrawal::Done, Withdrawal::Kept]
        );
        shop.expect(variants, 2).await;
    }
    shop.write([Change::Cancelled { campaign: "c".into(), rank: 1, details }]).await;
    assert_eq!(shop.ledger.compare_table(cancelled[..1].to_vec()).await.unwrap().differences, [""; 0]);
    assert!(shop.ledger.inspect_table(won(3)).await.unwrap());
    assert_eq!(shop.ledger.try_rows(vec![won(3)]).await.unwrap(), None);
    assert!(shop.ledger.compare_table(vec![won(3)]).await.unwrap().differences[0].contains("no row"));
    let long = Coupon { campaign: "a-long-sale".into(), ..won(3) };
    assert!(shop.ledger.try_rows(vec![long.clone()]).await.unwrap().is_some());
    assert!(shop.ledger.inspect_table(long).await.unwrap_err().to_string().contains("the column sale"));
}

async fn check_unique_keys(server: Server) {
    let place = server.place();
    let indexed =
        |definition, source, index| Variant { around: ["", index], ..variant(definition, source, [""; 3]) };
    let variants = [
        indexed("member varchar(9)", json!("user"), "CREATE UNIQUE INDEX {t}_narrow ON {t} (member, sale)"),
        indexed("place int", json!("rank"), "CREATE INDEX {t}_plain ON {t} (place, sale)"),
        indexed(
            "shops_own int",
            Value::Null,
            "CREATE UNIQUE INDEX {t}_unmapped ON {t} (member, sale, shops_own)",
        ),
    ];
    let shop = Shop::create(&place, place.name.to_string(), &variants).await;
    let keys = shop.ledger.find_unique_keys().await.unwrap();
    let [(name, key)] = &keys[..] else { panic!("{keys:?}") };
    assert!(name.ends_with("_narrow") && key.is_per_user(), "{keys:?}");
}

async fn check_foreign_keys(server: Server) {
    // This user has only the grants of the guide on the shop's tables.
    let place = server.place();
    let name = &place.name;
    let mut admin = Admin::connect(server).await;
    let is_postgres = server == Server::Postgres;
    let (kind, user) = if is_postgres { ("SCHEMA", "dibs") } else { ("DATABASE", "dibs@'%'") };
    let shop = format!("{name}_shop");
    for statement in [
        format!("CREATE {kind} {shop}"),
        format!("CREATE TABLE {shop}.member (id bigint PRIMARY KEY)"),
        format!(
            "CREATE TABLE {shop}.policy (brand varchar(9), id bigint, rate int, PRIMARY KEY (brand, id))"
        ),
        format!("INSERT INTO {shop}.policy VALUES ('tea', 17, 10), ('mug', 71, 10)"),
        format!(
            "CREATE TABLE {shop}.wallet (member bigint, brand varchar(9), policy bigint, \
             FOREIGN KEY (member) REFERENCES {shop}.member (id), \
             FOREIGN KEY (brand, policy) REFERENCES {shop}.policy (brand, id))"
        ),
        format!("GRANT SELECT, INSERT, UPDATE ON {shop}.wallet TO {user}"),
    ] {
        admin.run(&statement).await;
    }
    if is_postgres {
        admin.run(&format!("GRANT USAGE ON SCHEMA {shop} TO dibs")).await;
    }

    let settings = json!({
        "table": format!("{shop}.wallet"), "key": ["member", "policy"], "checkout_in_shop": false,
        "columns": { "member": "user", "brand": { "value": "tea" }, "policy": "data.policy" },
    });
    let settings = serde_json::from_value(settings).unwrap();
    let url = place.url().parse().unwrap();
    let ledger = AnyLedger::open_later_with(&url, &ServerOptions::default(), Some(settings)).unwrap();
    let check = async |policy: u64| {
        let data = Some(json!({ "policy": policy }).to_string().into());
        ledger.check_references(Coupon { data, ..coupon("c", 1, 0, 1) }).await.unwrap()
    };

    let problems = check(71).await;
    let [ReferenceProblem::Unread(advice)] = &problems[..] else { panic!("{problems:?}") };
    let grant = &advice[advice.find("GRANT").unwrap()..];
    admin.run(&format!("{grant} TO {user}")).await;
    assert_eq!(check(17).await, []);
    assert_eq!(
        check(71).await,
        [ReferenceProblem::Missing("policy has no row with brand = tea and id = 71".into())]
    );

    if is_postgres {
        admin.run(&format!("ALTER TABLE {shop}.policy ENABLE ROW LEVEL SECURITY")).await;
        assert_matches!(&check(17).await[..], [ReferenceProblem::Unread(_)]);
    }
}

async fn check_misfits(server: Server) {
    let place = server.place();
    for (number, misfit) in misfits(server).into_iter().enumerate() {
        let variants = [members(server).remove(0).0, misfit];
        let mut shop = Shop::create(&place, format!("{}_{number}", place.name), &variants).await;
        let refusal = shop.ledger.ready().await.expect_err(variants[1].definition);
        assert_matches!(&refusal, OpenError::CouponTable { problem, .. } if problem.contains("odd"),
            "{refusal}");
        assert_eq!(shop.admin.number(&format!("SELECT count(*) FROM {}", shop.table)).await, 0);
    }
}

async fn check_values_of_claims_and_campaigns(server: Server) {
    let place = server.place();
    let percent =
        variant("percent decimal(5,2) CHECK (percent BETWEEN 1 AND 90)", json!("data.percent"), [""; 3]);
    let uuid = "0b9e1c52-7d34-4f6a-9c1e-2a5b8d7f3e10";
    let cases = [
        ("member int", "2147483647", ["2147483648", "007", "kim"]),
        ("member varchar(3)", "kim", ["1000", "kim7", "minsu"]),
        (
            if server == Server::Postgres { "member uuid" } else { "member binary(16)" },
            uuid,
            ["7", &"-".repeat(36), &uuid.to_uppercase()],
        ),
    ];
    for (number, (definition, fitting, misfits)) in cases.into_iter().enumerate() {
        let variants = [variant(definition, json!("user"), [""; 3]), percent.clone()];
        let shop = Shop::create(&place, format!("{}_{number}", place.name), &variants).await;
        let won = |user: &str, percent: f64| Coupon {
            user: user.into(),
            data: Some(json!({ "percent": percent }).to_string().into()),
            ..coupon("c", 1, 0, 1)
        };
        assert_eq!(shop.ledger.user_misfit(misfits[0]), None, "the table is not inspected yet");
        shop.ledger.ready().await.unwrap();

        for user in misfits.into_iter().chain([fitting]) {
            let is_rejected = shop.ledger.try_rows(vec![won(user, 10.5)]).await.unwrap().is_some();
            assert_eq!(
                [shop.ledger.user_misfit(user).is_some(), is_rejected],
                [user != fitting; 2],
                "{definition}: {user}"
            );
        }
        assert!(shop.ledger.inspect_table(won("", 10.5)).await.unwrap());
        let problem = shop.ledger.inspect_table(won("", 100.0)).await.unwrap_err().to_string();
        assert!(problem.contains("rejects the values of this campaign"), "{problem}");
    }
}

async fn check_locked_withdrawal(server: Server) {
    let (place, variants) = (server.place(), [members(server).remove(1).0, states(server).remove(0).0]);
    let mut shop = Shop::create(&place, format!("{}_shop", place.name), &variants).await;
    shop.admin.run(&format!("CREATE INDEX {0}_member ON {0} (member, sale)", shop.table)).await;
    let coupons = [1, 2, 3]
        .map(|rank: u32| Coupon { user: format!("kim{rank}").into(), ..coupon("c", rank, 0, rank.into()) });
    shop.ledger.acquire(0).await.unwrap();
    shop.write(coupons.clone().map(Change::Issued)).await;
    shop.admin.run("BEGIN").await;
    shop.admin
        .run(&format!("UPDATE {} SET state = 'USED' WHERE member = 'kim2' AND sale = 'c'", shop.table))
        .await;
    let cancelled = coupons.map(|coupon| Coupon { status: CouponStatus::Cancelled, ..coupon }).to_vec();
    for (second, then) in [(Withdrawal::Postponed, "COMMIT"), (Withdrawal::Kept, "SELECT 1")] {
        assert_eq!(
            shop.ledger.withdraw(cancelled.clone()).await.unwrap(),
            [Withdrawal::Done, second, Withdrawal::Done]
        );
        shop.admin.run(then).await;
    }
}

#[tokio::test]
async fn the_table_and_its_triggers_are_found_in_the_current_schema_of_a_jdbc_url() {
    let (name, mut admin) = (Server::Postgres.place().name, Admin::connect(Server::Postgres).await);
    admin
        .run(&format!(
            "CREATE SCHEMA {name} AUTHORIZATION dibs; SET ROLE dibs; SET search_path = {name}; \
             CREATE TABLE wallet (code text); CREATE TABLE history (code text); \
             CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO history VALUES (NEW.code); RETURN NEW; END $$; \
             CREATE TRIGGER note AFTER INSERT ON wallet FOR EACH ROW EXECUTE FUNCTION note()"
        ))
        .await;
    let url = format!("{}?currentSchema={name}", Server::Postgres.url()).parse().unwrap();
    let settings = json!({ "table": "wallet", "key": ["code"], "checkout_in_shop": false, "columns": { "code": "code" } });
    let settings = serde_json::from_value(settings).unwrap();
    let ledger = AnyLedger::open_later_with(&url, &ServerOptions::default(), Some(settings)).unwrap();
    let mut shop = Shop { table: "wallet".into(), admin, ledger, batch: LedgerBatch::default() };
    shop.ledger.acquire(0).await.unwrap();
    shop.write([Change::Issued(coupon("c", 1, 0, 1))]).await;
    assert_eq!(shop.admin.number("SELECT count(*) FROM history").await, 1);
}

on_every_server! {
    check_lives as a_coupon_lives_its_whole_life_in_every_table_that_the_start_accepts,
    check_unique_keys as the_unique_indexes_of_mapped_columns_are_found,
    check_foreign_keys as the_parents_of_data_are_found_with_the_right_to_read_their_key,
    check_misfits as the_start_names_the_column_that_would_refuse_a_part_of_a_life,
    check_values_of_claims_and_campaigns as user_ids_and_data_are_judged_as_the_database_does,
    check_locked_withdrawal as a_row_that_a_checkout_has_locked_is_withdrawn_after_the_others,
}
