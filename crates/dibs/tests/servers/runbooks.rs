//! Runs the runbooks of a log in a database as printed, with the restrictions of the shipped containers.

use std::fs;

use serde_json::json;

use crate::{
    database_log::{Installation, SECRET, create},
    nodes::{claim, ready, wait_for_exact_ledger},
    support::{
        broker::expect_exit,
        server::{Server, dibs_command},
    },
};

/// Not even root can create a file there.
const NO_TMP: (&str, &str) = ("TMPDIR", "/dev/null");

/// The commands of a section, which must be the same in both languages.
fn read_commands<const N: usize>(page: &str, english: &str, korean: &str) -> [String; N] {
    let read = |file: &str, heading: &str| {
        let page = fs::read_to_string(format!("{}/../../docs/{file}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let section = page
            .split("\n##")
            .find(|section| section.trim_start_matches(['#', ' ']).starts_with(heading))
            .unwrap();
        Vec::from_iter(
            section.lines().map(str::trim).filter(|line| line.starts_with("dibs ")).map(str::to_owned),
        )
    };
    let commands = read(&format!("{page}.md"), english);
    assert_eq!(commands, read(&format!("{page}.ko.md"), korean));
    commands.try_into().unwrap()
}

/// Runs a command without a shell, in a read-only working directory, with a new data volume and the variables
/// of a node.
#[track_caller]
fn run(cluster: &Installation, line: &str, node: Option<&Server>) -> String {
    let line = line
        .replace(" /saved/", &format!(" {}/", cluster.path("saved")))
        .replace("'mysql://dibs@db.example:3306/shop?prefix=dibs_'", &cluster.log);
    let volume = tempfile::tempdir().unwrap();
    let mut command = dibs_command(&Vec::from_iter(line.split(' ').skip(1)));
    command.current_dir("/proc").envs([NO_TMP, ("DIBS_LOG", &cluster.log), ("DIBS_SECRET", SECRET)]);
    command.env("DIBS_DATA", volume.path().join("data")).envs(node.map(|node| ("DIBS_URL", node.url())));
    expect_exit(&command.output().unwrap(), 0).0
}

fn start(cluster: &Installation, name: &str) -> Server {
    let args = ["--log", &cluster.log, "--secret", SECRET, "--partitions", "2"];
    let node = Server::start_with_env(cluster.path(name).as_ref(), &args, &[NO_TMP]);
    ready(&node);
    node
}

#[test]
fn a_restore_and_a_rebuild_of_the_ledger_keep_what_happened_after_the_backup() {
    let [export, import, declare] =
        read_commands("disaster-recovery", "Nodes without volumes", "볼륨이 없는 노드");
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    let (_, schema) = cluster.log.split_once("?schema=").unwrap();
    let mut node = start(&cluster, "first");
    for id in ["a", "b", "ended"] {
        create(&node, &json!({"id": id, "stock": 2}));
    }
    claim(&node, "ended", "erased-user");
    ready(&node).post("/v1/campaigns/ended/close", &json!({})).expect_status(200);
    cluster.dump();
    run(&cluster, &format!("dibs erase --user erased-user --data {}", cluster.path("first")), None);

    run(&cluster, &export, None);
    let kim = claim(&node, "a", "kim");
    assert!(node.stop().success());
    run(&cluster, &export, None);
    cluster.load_dump();
    assert!(run(&cluster, &import, None).contains("take-over declare"));
    assert_eq!(run(&cluster, &declare, None).matches("resumed").count(), 2);
    let mut node = start(&cluster, "second");
    node.wait_for_ledger();
    assert_eq!(claim(&node, "a", "kim")["code"], kim["code"]);
    assert_eq!(["a", "b"].map(|id| claim(&node, id, "lee")["verdict"].clone()), ["won"; 2]);

    let [list_tables, audit] = read_commands("database-log", "Rebuild the ledger", "원장 재구축");
    assert!(node.stop().success());
    for definition in
        run(&cluster, &list_tables, None).replace("IF NOT EXISTS ", "").split("CREATE TABLE ").skip(1)
    {
        cluster.sql(&format!("DROP TABLE IF EXISTS {}", definition.split(' ').next().unwrap()));
    }
    let left = cluster.sql(&format!("SELECT tablename::text FROM pg_tables WHERE schemaname = '{schema}'"));
    assert!(left.iter().all(|table| table.starts_with("log_")), "{left:?}");
    let node = start(&cluster, "third");
    wait_for_exact_ledger(&node);
    run(&cluster, &audit, Some(&node));
    let users = cluster.sql("SELECT user_id FROM @coupons");
    assert!(users.len() == 4 && !users.contains(&"erased-user".into()), "{users:?}");
}
