//! A busy service costs nobody a coupon, and no change of a saga file goes unnoticed.

use serde_json::json;

use crate::support::{
    checks::{Kind, see},
    commands::{expect_exit, stdout},
    saga_shop::{Shop, documented_definition},
    server::{Server, run_dibs},
};

const PAYMENTS: &str = "payments.commands";

#[test]
fn a_queue_that_outlasts_all_attempts_times_out_no_command() {
    let shop = Shop::start(&documented_definition("saga.md"));
    let campaign = json!({"id": "mug", "stock": 40, "data": {"saga": "fulfil"}});
    shop.api.post("/v1/campaigns", &campaign).expect_status(201);
    // In one batch, so that the commands of each partition of the sagas leave together.
    let claims = Vec::from_iter((0..40).map(|user| json!({"campaign": "mug", "claim": {"user": user}})));
    shop.api.post("/v1/claims", &json!({ "claims": claims })).expect_status(200);
    shop.settle();

    let commands = shop.commands(PAYMENTS);
    for (index, command) in commands.iter().enumerate() {
        shop.api.advance(20);
        shop.reply_paid(command);
        if index == 29 {
            let status = stdout(&run_dibs(&["status", "--url", &shop.server.url()]));
            assert!(
                status.contains("COMMAND_TOPIC") && status.contains("Nothing needs attention"),
                "{status}"
            );
        }
    }

    shop.settle();
    assert_eq!(shop.commands(PAYMENTS).len(), 40);
    let health = shop.api.get("/v1/health?findings=true").expect_status(200);
    assert_eq!(health["saga_queues"][0]["topic"], "shipping.commands");
    assert_eq!(health["saga_queues"][0]["commands"], 40);
}

#[test]
fn a_file_that_new_sagas_do_not_follow_is_reported() {
    let with = |version: u32, timeout: &str| {
        documented_definition("saga.md")
            .replace("version = 1", &format!("version = {version}"))
            .replace("2h", timeout)
    };
    let mut shop = Shop::start(&with(2, "2h"));
    let without_keep = with(3, "3h").replace("keep = \"30d\"", "");
    let with_keep = with(3, "3h").replace("30d", "1h");
    shop = shop.crash_and_restart(&with(1, "2h"));
    let seen = see(&shop.server, Kind::SagaFile);
    shop = shop.crash_and_restart(&with_keep).crash_and_restart(&without_keep);
    shop.settle();
    seen.ends(&shop.server);
}

#[test]
fn a_change_in_the_same_version_stops_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("sagas.toml");
    let data = folder.path().join("data");
    let flags = ["--sagas", file.to_str().unwrap()];
    let definition = documented_definition("saga.md");
    std::fs::write(&file, &definition).unwrap();
    let mut server = Server::start_in(&data, &flags);
    server.wait_for_log("running sagas");
    assert!(server.stop().success());

    std::fs::write(&file, definition.replace("2h", "3h")).unwrap();
    let serve = ["serve", "--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()];
    let error = expect_exit(&run_dibs(&[&serve[..], &flags].concat()), 2);
    assert!(error.contains("fulfil was changed") && error.contains("set version = 2"), "{error}");

    std::fs::write(&file, definition.replace("2h", "3h").replace("version = 1", "version = 2")).unwrap();
    Server::start_in(&data, &flags).wait_for_log("running sagas");
}
