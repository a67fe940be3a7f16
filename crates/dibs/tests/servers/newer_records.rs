//! Nodes whose shared log gets a record of a newer Dibs.

use std::collections::BTreeMap;

use dibs_cluster::{Database, DatabaseLog, DatabaseLogConfig};
use dibs_flow::{CLAIMS_TOPIC, OWN_RECORD, RemoteLog};
use dibs_keys::Secret;
use dibs_log::batch::BatchBuilder;
use dibs_model::RULES;

use crate::{
    cluster_limits::Cluster,
    database_log::{Installation, SECRET},
    support::{
        broker::expect_exit,
        producer::{Message, Producer, message},
        server::{Server, run_dibs},
    },
};

const ADVICE: &str = "Upgrade Dibs";

fn newer_command() -> String {
    format!(r#"{{"type":"unknown_command","rules":{}}}"#, RULES + 1)
}

fn expect_stop(node: &mut Server) {
    assert_eq!(node.wait().code(), Some(3));
    node.wait_for_log(ADVICE);
}

#[test]
fn nodes_on_kafka_stop_at_a_record_of_a_newer_release() {
    let mut cluster = Cluster::start();
    let record = Message { header: Some((OWN_RECORD.name, Vec::new())), ..message(newer_command()) };
    Producer::connect(&cluster.kafka.bootstrap).send(CLAIMS_TOPIC, [record]);
    cluster.nodes.iter_mut().for_each(expect_stop);
}

#[test]
fn an_older_release_neither_serves_nor_seals_a_log_in_a_database() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    let mut node = cluster.start("a", &[]);
    let secret = Secret::from_hex(SECRET).unwrap();
    let database = Database { url: cluster.log.parse().unwrap(), password: None, secret };
    let store = dibs_server::data::open(cluster.path("newer").as_ref(), BTreeMap::new()).unwrap();
    let connect = DatabaseLog::connect(
        store,
        DatabaseLogConfig {
            brokers: None,
            database,
            name: "newer".into(),
            partitions: 2,
            presses: None,
            accepts_unsynced_commits: false,
        },
    );
    let newer = tokio::runtime::Runtime::new().unwrap().block_on(connect).unwrap();
    let mut batch = BatchBuilder::new();
    batch.push_with(Some(b"c"), Some(newer_command().as_bytes()), &[OWN_RECORD]);
    newer.write(CLAIMS_TOPIC, 0, batch.finish(0)).unwrap();
    expect_stop(&mut node);

    let (log, folder) = (cluster.log.as_str(), cluster.path("moved"));
    for args in
        [&["migrate", "--move", "--from", log, "--to", &folder][..], &["take-over", "declare", "--log", log]]
    {
        let (_, error) = expect_exit(&run_dibs(&[args, &["--secret", SECRET]].concat()), 3);
        assert!(error.contains(ADVICE), "{error}");
    }
    // A sealed log would give another message.
    assert!(cluster.fail_to_start("b", SECRET).contains(ADVICE));
}
