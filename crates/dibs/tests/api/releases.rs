//! Opens the data that earlier releases have written. `tests/releases/create` describes the folders.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use dibs_log::folder::STAMP_FILE;
use rustix::process::{Signal, kill_process};
use serde_json::Value;

use crate::support::{
    commands::erase,
    contract::Api,
    folders::unpack_release,
    http::Connection,
    released_answers::{contains, expect_answers},
    server::{ADMIN_KEY, Server, dibs_command, files_with, run_dibs, wait_until},
};

/// The data of a release, in a temporary copy.
struct Release {
    folder: tempfile::TempDir,
    answers: Vec<Value>,
}

fn all_folders() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases")
}

fn unpack(release: &Path) -> Release {
    let folder = unpack_release(release);

    // Since 0.8.0, a server waits when its files were copied.
    let data = folder.path().join("data");
    if data.join(STAMP_FILE).exists() {
        let declared = run_dibs(&["take-over", "declare", "--moved", "--data", data.to_str().unwrap()]);
        assert!(declared.status.success(), "{declared:?}");
    }

    let answers = fs::read_to_string(release.join("answers.json")).unwrap();
    Release { folder, answers: serde_json::from_str(&answers).unwrap() }
}

/// Unpacks the folders of all releases.
fn releases() -> Vec<Release> {
    let releases =
        all_folders().read_dir().unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir());
    let releases: Vec<Release> = releases.map(|release| unpack(&release)).collect();
    assert!(!releases.is_empty());
    releases
}

/// Applies the definition of each campaign as a file.
fn expect_definitions_to_change_nothing(server: &Server) {
    let api = Api::new(&server.address);
    let list = api.get_as_admin("/v1/campaigns?all=true").expect_status(200);
    for listed in list["campaigns"].as_array().unwrap() {
        let mut campaign =
            api.get_as_admin(&format!("/v1/campaigns/{}", listed["id"].as_str().unwrap())).json();
        let mut file = campaign["definition"].take();
        file["id"] = campaign["id"].take();
        file["draft"] = campaign["draft"].take();
        assert_eq!(
            api.post("/v1/apply?dry_run=true", &file).expect_status(200)["result"],
            "unchanged",
            "{file}"
        );
    }
}

#[test]
fn a_server_gives_the_answers_of_earlier_releases() {
    for release in releases() {
        let data = release.folder.path().join("data");
        let sagas = data.join("sagas.toml");
        let step = "{ name = 'wait', command = 'nobody', compensate = false, reply.success.field = 'ok' }";
        fs::write(&sagas, format!("[saga.other]\nstep = [{step}]")).unwrap();
        let args = ["--admin-key", ADMIN_KEY, "--sagas", sagas.to_str().unwrap()];
        // Events and records of users are older than a week.
        let kafka = ["--kafka-listen", "127.0.0.1:0", "--kafka-set", "log.retention.ms=-1"];
        let mut server = Server::start_in(&data, &[&args[..], &kafka].concat());
        wait_until("the issuer has read the ledger", || {
            let metrics = Connection::open(&server.address).request("GET", "/metrics", &[], b"");
            let mut lags = metrics.text().lines().filter(|line| line.starts_with("dibs_issue_lag_records"));
            lags.all(|line| line.ends_with(" 0")).then_some(())
        });
        expect_answers(&server, &release.answers);
        assert_eq!(Api::new(&server.address).audit()["exact"], true);
        expect_definitions_to_change_nothing(&server);
        assert!(server.stop().success());
        let (data, rebuilt) = (data.to_str().unwrap(), data.join("rebuilt.db"));
        let rebuilt = rebuilt.to_str().unwrap();
        for args in [
            &["audit", "--data", data][..],
            &["replay", "--data", data, "--into", rebuilt],
            &["audit", "--data", data, "--ledger", rebuilt],
        ] {
            let out = run_dibs(args);
            assert!(out.status.success(), "{args:?}: {out:?}");
        }
    }
}

#[test]
fn a_start_with_old_settings_names_all_lines_to_change_and_changes_no_data() {
    let release = unpack(&all_folders().join("f2c4b55d"));
    let file = |name: &str| release.folder.path().join(name).to_str().unwrap().to_owned();
    let (data, table, sagas) = (file("data"), file("table.toml"), file("sagas.toml"));
    let mapping = "has_no_version = true\ntable = 'member_coupon'\nkey = ['code']\n\
                   [columns]\ncode = 'code'\nstatus = { issued = 'N', used = 'Y', cancelled = 'C' }";
    fs::write(&table, mapping).unwrap();
    fs::write(&sagas, "[saga.other]\nstep = [{ name = 'wait', command = 'nobody', compensate = false }]")
        .unwrap();
    let settings = format!(
        "strict = 2\naccept = ['no_login', 'rows_exist', 'checkout_unguarded']\nlisten = '0.0.0.0:0'\n\
         jwt_key = 'http://login.example/keys'\ndata = {data:?}\ncoupon_table = {table:?}\nsagas = {sagas:?}"
    );
    fs::write(file("dibs.toml"), settings).unwrap();
    let archive = || Command::new("tar").args(["-C", &data, "-cf", "-", "."]).output().unwrap().stdout;
    let before = archive();

    for more in [None, Some("--print-config")] {
        let output =
            run_dibs(&Vec::from_iter(["serve", "--config", &file("dibs.toml")].into_iter().chain(more)));
        let message = String::from_utf8_lossy(&output.stderr);
        let lines = "`strict` --admin-key has_no_version checkout_updates_conditionally \"no_login\" \
                     \"checkout_unguarded\" reply.success https://";
        for line in lines.split(' ') {
            assert!(message.contains(line), "{line}: {message}");
        }
        assert!(message.contains("the settings have 8 problems"), "{message}");
        assert_eq!(output.status.code(), Some(2));
    }
    assert!(archive() == before, "the data directory has changed");
}

#[test]
fn a_broker_has_the_topics_groups_and_users_of_earlier_releases() {
    for release in releases() {
        let data = release.folder.path().join("broker");
        // Otherwise offsets of a group without members are deleted after a week.
        let keep = ["--set", "offsets.retention.minutes=2147483647", "--listen", "127.0.0.1:0"];
        let (log, output) = (data.join("test.log"), data.join("test.out"));
        let mut command = dibs_command(&[&["broker", "--data", data.to_str().unwrap()][..], &keep].concat());
        command.stdout(fs::File::create(&output).unwrap()).stderr(fs::File::create(&log).unwrap());
        let mut broker = command.spawn().unwrap();
        let address = wait_until("the broker listens", || {
            let text = fs::read_to_string(&output).unwrap();
            text.strip_suffix('\n')?.rsplit(' ').next().map(str::to_owned)
        });
        for answer in release.answers.iter().filter(|answer| answer.get("run").is_some()) {
            let run: Vec<&str> =
                answer["run"].as_array().unwrap().iter().map(|arg| arg.as_str().unwrap()).collect();
            let out = run_dibs(&[&run[..], &["--bootstrap-server", &address]].concat());
            let lines = String::from_utf8(out.stdout).unwrap();
            let now: Value = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()).collect();
            assert!(contains(&now, &answer["lines"]), "{run:?}\nnow:  {now}\nthen: {}", answer["lines"]);
        }
        kill_process(rustix::process::Pid::from_child(&broker), Signal::TERM).unwrap();
        assert!(broker.wait().unwrap().success(), "{}", fs::read_to_string(&log).unwrap());
        let users = fs::read_to_string(data.join("scram.credentials")).unwrap();
        // The name is in base64.
        assert!(users.contains("a2lt SCRAM-SHA-256"), "{users}");
    }
}

#[test]
fn users_of_earlier_releases_can_be_erased() {
    for release in releases() {
        let data = release.folder.path().join("data");
        // The intake topic belongs to the shop, so it is only reported.
        erase(&data, &["--user", "kim", "--user", "quitter"], 1);
        assert_eq!(files_with(&data, "kim"), files_with(&data.join("presses-0"), "kim"));
        assert!(files_with(&data, "quitter").is_empty());
        let audit = run_dibs(&["audit", "--data", data.to_str().unwrap(), "--json"]);
        assert_eq!(serde_json::from_slice::<Value>(&audit.stdout).unwrap()["differences"], 0, "{audit:?}");
    }
}
