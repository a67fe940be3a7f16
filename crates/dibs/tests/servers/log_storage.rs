//! The contract of a log's storage. The simulator's database and the real servers must agree on it.

use dibs_cluster::{
    Database, Tables,
    storage::{
        BlockId, LogState, LogStorage, NewBlock, Place,
        Placement::{Behind, NextTo},
        Places,
    },
};
use dibs_keys::Secret;
use dibs_sim::{Mutation, database::FakeDatabase};
use dibs_sql::Connection;

use crate::database_log::Installation;

const SERVERS: [&str; 4] =
    ["DIBS_TEST_POSTGRES", "DIBS_TEST_PGBOUNCER", "DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"];

async fn create_log(variable: &str) -> (Database, Tables) {
    let url = Installation::new(variable).log.parse().unwrap();
    let database = Database { url, password: None, secret: Secret::new([7; 32]) };
    let mut tables = Tables::new(&database);
    tables.create(uuid::Uuid::max(), 2, LogState::OPEN).await.unwrap();
    (database, tables)
}

#[tokio::test]
async fn the_fake_and_all_servers_keep_one_contract() {
    let mut storages = vec![("the fake", FakeDatabase::new(0, 2, Mutation::None).connect(0))];
    for variable in SERVERS {
        storages.push((variable, Box::new(create_log(variable).await.1)));
    }
    for (name, mut storage) in storages {
        println!("{name}");
        check_blocks(&mut *storage).await;
        check_rounds(&mut *storage).await;
        check_head(&mut *storage).await;
        check_places(&mut *storage).await;
        check_members(&mut *storage).await;
    }
}

async fn check_blocks(log: &mut dyn LogStorage) {
    let start = log.read(1, -1, 9).await.unwrap();
    let first = start.blocks[0].id;
    let [a, b, c] = [&b"a\xff"[..], b"b", b"c"].map(|content| NewBlock::new(1, content));
    let late = NewBlock { deadline_ms: start.now_ms, ..b.clone() };
    for (block, placement, is_stored, case) in [
        (&a, NextTo(first), true, "next to the last block"),
        (&a, Behind(first), false, "a repeat"),
        (&b, NextTo(first), false, "next to an earlier block"),
        (&b, Behind(BlockId { number: 1, tag: c.tag }), false, "behind a replaced block"),
        (&b, Behind(BlockId { number: 2, tag: c.tag }), false, "behind a lost block"),
        (&late, Behind(first), false, "after its deadline"),
        (&b, Behind(first), true, "behind an earlier block"),
        (&c, Behind(first), true, "behind two later blocks"),
    ] {
        assert_eq!(log.append(block, placement).await.unwrap(), is_stored, "{case}");
    }
    let page = log.read(1, 0, 2).await.unwrap();
    let found =
        Vec::from_iter(page.blocks.iter().map(|block| (block.id.number, block.id.tag, &*block.content)));
    assert_eq!(found, [(0, first.tag, &[][..]), (1, a.tag, &a.content), (2, b.tag, &b.content)]);
    assert!([start.now_ms, page.blocks[1].written_ms, page.blocks[2].written_ms, page.now_ms].is_sorted());
    assert!(log.read(1, 3, 9).await.unwrap().blocks[0].content.is_empty());
    assert!(log.read(1, 4, 9).await.unwrap().blocks.is_empty());
}

async fn check_rounds(log: &mut dyn LogStorage) {
    let known = log.read(1, 2, 9).await.unwrap().blocks[0].id;
    let all_bytes = NewBlock::new(1, &Vec::from_iter(0..=u8::MAX));
    let late = NewBlock { deadline_ms: 0, ..NewBlock::new(1, b"late") };
    for (block, case) in
        [(&all_bytes, "a new block"), (&all_bytes, "a repeat"), (&late, "after its deadline")]
    {
        let page = log.append_and_read(block, known, 9).await.unwrap();
        let found = Vec::from_iter(page.blocks.iter().map(|block| (block.id.number, &*block.content)));
        assert_eq!(found, [(2, &[][..]), (3, b"c"), (4, &all_bytes.content)], "{case}");
    }
}

async fn check_head(log: &mut dyn LogStorage) {
    let mut state = LogState::OPEN;
    for next in [
        LogState::Incomplete { records: 7 },
        LogState::DIVERGED,
        LogState::Open { restored_ms: 9 },
        LogState::Moved,
    ] {
        assert!(log.change_state(state, next).await.unwrap());
        assert!(!log.change_state(state, LogState::OPEN).await.unwrap());
        state = log.read(1, 0, 9).await.unwrap().state;
        assert_eq!(state, next);
    }
    for new in [2, 3] {
        log.record_replacement(1, new).await.unwrap();
    }
    let head = log.find_head().await.unwrap().unwrap();
    assert_eq!((head.partitions, head.stream, head.state), (2, 2, state));
}

async fn check_places(log: &mut dyn LogStorage) {
    let first = log.find_places().await.unwrap();
    assert_eq!(first.stored, None);
    let other = Place { hash: i64::MIN, server_id: first.current.server_id.map(|id| id + 1) };
    for place in [other, first.current, first.current] {
        log.store_place(place).await.unwrap();
        assert_eq!(log.find_places().await.unwrap(), Places { stored: Some(place), ..first });
    }
}

async fn check_members(log: &mut dyn LogStorage) {
    log.renew(5, "first").await.unwrap();
    let joined = log.members().await.unwrap().remove(0);
    log.renew(5, "second").await.unwrap();
    let renewed = log.members().await.unwrap().remove(0);
    assert_eq!((renewed.node, renewed.joined_ms, &*renewed.report), (5, joined.joined_ms, "second"));

    log.leave(5, "last").await.unwrap();
    let left = log.members().await.unwrap().remove(0);
    assert_eq!((left.seen_ms, &*left.report), (0, "last"));
    log.renew(5, "back").await.unwrap();
    assert!(!log.remove(&left).await.unwrap());
    let back = log.members().await.unwrap().remove(0);
    assert!(back.joined_ms >= left.now_ms, "it has joined again");
    assert!(log.remove(&back).await.unwrap());
    assert!(log.members().await.unwrap().is_empty());
}

#[tokio::test]
async fn an_append_that_waits_for_a_lock_can_be_listed_and_misses_its_deadline() {
    for variable in ["DIBS_TEST_POSTGRES", "DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"] {
        let (database, mut tables) = create_log(variable).await;
        let mut rival = Connection::open(&database.url, None).await.unwrap();
        let streams = database.url.own_table("log_streams").quoted(rival.dialect());
        rival.begin().await.unwrap();
        rival.query_texts(&format!("SELECT stream FROM {streams} FOR UPDATE")).await.unwrap();
        let start = tables.read(1, -1, 0).await.unwrap();
        let block = NewBlock { deadline_ms: start.now_ms + 500, ..NewBlock::new(1, b"late") };
        let holding = async {
            while database.read_clock().await.unwrap() <= block.deadline_ms {
                if rival.dialect().is_mysql() {
                    rival.query_texts("SELECT info FROM information_schema.processlist").await.unwrap();
                }
            }
            rival.run("ROLLBACK").await.unwrap();
        };
        let (is_stored, ()) = tokio::join!(tables.append(&block, Behind(start.blocks[0].id)), holding);
        assert!(!is_stored.unwrap(), "{variable}");
    }
}

#[tokio::test]
async fn the_read_behind_an_append_sees_a_seal_that_came_while_it_waited() {
    for variable in SERVERS {
        let (database, mut tables) = create_log(variable).await;
        let mut rival = Connection::open(&database.url, None).await.unwrap();
        let streams = database.url.own_table("log_streams").quoted(rival.dialect());
        rival.begin().await.unwrap();
        rival.query_texts(&format!("SELECT stream FROM {streams} FOR UPDATE")).await.unwrap();
        let first = tables.read(1, -1, 0).await.unwrap().blocks[0].id;
        let block = NewBlock::new(1, b"late");

        let sealing = async {
            let running = match rival.dialect().is_mysql() {
                true => "SELECT info FROM information_schema.processlist",
                false => "SELECT query FROM pg_stat_activity WHERE wait_event_type = 'Lock'",
            };
            let mut observer = Connection::open(&database.url, None).await.unwrap();
            let tag = block.tag.to_string();
            while !format!("{:?}", observer.query_texts(running).await.unwrap()).contains(&tag) {}

            assert!(Tables::new(&database).change_state(LogState::OPEN, LogState::Moved).await.unwrap());
            rival.run("ROLLBACK").await.unwrap();
        };
        let (page, ()) = tokio::join!(tables.append_and_read(&block, first, 9), sealing);
        let page = page.unwrap();
        assert_eq!((page.blocks[1].id.tag, page.state), (block.tag, LogState::Moved), "{variable}");
    }
}
