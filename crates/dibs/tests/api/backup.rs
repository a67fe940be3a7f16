//! Copies that are made while users claim.

use std::{
    path::Path,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};

use serde_json::{Value, json};

use crate::{
    contract::Api,
    server::{Server, dibs_command, run_dibs, wait_until},
};

/// Runs `during` while several users claim. Returns the users who had won before it began.
fn under_load(address: &str, name: &str, during: impl FnOnce()) -> Vec<String> {
    let (stop, won) = (AtomicBool::new(false), Mutex::new(Vec::new()));
    thread::scope(|scope| {
        for client in 0..4 {
            let (stop, won) = (&stop, &won);
            scope.spawn(move || {
                let api = Api::new(address);
                for number in 0.. {
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let user = format!("{name}-{client}-{number}");
                    api.claim("c", &user).expect_status(201);
                    won.lock().unwrap().push(user);
                }
            });
        }
        wait_until("some users have won", || (won.lock().unwrap().len() > 200).then_some(()));
        let before = won.lock().unwrap().clone();
        during();
        stop.store(true, Ordering::Relaxed);
        before
    })
}

/// Starts a server on a copy. These users must have their coupons there, and the ledger must fit the log.
pub(crate) fn check(folder: &Path, users: &[String]) {
    let server = Server::start_in(folder, &[]);
    let api = Api::new(&server.address);
    for user in users {
        api.get(&format!("/v1/campaigns/c/claims/{user}")).expect_status(200);
    }
    wait_until("all coupons are written", || {
        let audit = api.post("/v1/audit", &Value::Null).expect_status(200);
        assert_eq!(audit["exact"], true, "{audit}");
        (audit["not_yet_issued"] == 0).then_some(())
    });
}

pub(crate) fn wait_for_copy(copy: &Path) {
    let mark = || {
        let state = std::fs::read(copy.join("copy.state")).ok()?;
        serde_json::from_slice::<Value>(&state).ok()?["time"].as_i64()
    };
    let now = jiff::Timestamp::now().as_millisecond();
    wait_until("the copy has everything up to now", || mark().filter(|time| *time > now));
}

fn create_campaign(server: &Server) {
    let campaign = json!({"id": "c", "stock": 1_000_000});
    Api::new(&server.address).post("/v1/campaigns", &campaign).expect_status(201);
}

fn run(args: &[&str]) -> String {
    let output = run_dibs(args);
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{args:?}: {text}");
    text
}

#[test]
fn a_copy_of_a_busy_server_is_complete_and_exact() {
    let (server, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    create_campaign(&server);
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let (first, second, since, restored) = (path("1"), path("2"), path("since"), path("data"));
    let data = server.folder().to_str().unwrap();
    let copy = |to: &str| {
        run(&["backup", "--data", data, "--to", to, "--since", &since]);
    };
    under_load(&server.address, "a", || copy(&first));
    let users = under_load(&server.address, "b", || copy(&second));
    drop(server);
    run(&["restore", &first, &second, "--data", &restored]);
    check(Path::new(&restored), &users);
    // Now it is the folder of a server.
    let again = run_dibs(&["restore", &first, "--data", &restored]);
    assert_eq!(again.status.code(), Some(3), "{}", String::from_utf8_lossy(&again.stderr));
}

#[test]
fn another_server_continues_with_a_copy_that_follows() {
    let (server, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    create_campaign(&server);
    let copy = folder.path().join("copy");
    std::fs::create_dir(&copy).unwrap();
    let (data, to) = (server.folder().to_str().unwrap(), copy.to_str().unwrap());
    let mut follower = dibs_command(&["backup", "--follow", "--data", data, "--to", to]).spawn().unwrap();
    let users = under_load(&server.address, "u", || wait_for_copy(&copy));
    // Both machines lose their power at once.
    follower.kill().unwrap();
    follower.wait().unwrap();
    drop(server);
    check(&copy, &users);
}
