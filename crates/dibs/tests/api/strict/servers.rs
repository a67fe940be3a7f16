//! The hazards that stop a start or a reload.

use std::{fs, io::Read, process::Stdio};

use dibs_api::hazards::{Hazard, Scope};
use serde_json::json;

use super::{MAPPING, STATUS, hazards_of, named_in, shop_folder, suggested_line};
use crate::support::{
    contract::Api,
    server::{ADMIN_KEY, Server, dibs_command},
};

const STRICT: &str = "--strict=2";
const SAGA: &str = "[saga.s]
start = { topic = 'dibs.coupons', type = 'issued', campaigns = { field = 'campaign' }, grants = true, replacements = true }
[[saga.s.step]]
name = 'a'
command = 't'
compensate = false
reply.success = { field = 'ok' }
";

/// The files of a server.
struct Setup(tempfile::TempDir);

impl Setup {
    /// A setup without any hazard.
    fn new() -> Setup {
        let setup = Setup(shop_folder());
        let files = [("ledger", "shop.db"), ("coupon_table", "table.toml"), ("sagas", "sagas.toml")];
        let files = files.map(|(name, file)| format!("{name} = '{}'\n", setup.path(file))).concat();
        setup.write(
            "dibs.toml",
            &format!("{files}admin_key = '{ADMIN_KEY}'\nlinks_only = true\nissue_rate = 9\n"),
        );
        setup.write("table.toml", &format!("# top\n{MAPPING}{STATUS}version = 'version'\n"));
        setup.write("sagas.toml", SAGA);
        setup
    }

    /// A setup with one hazard. `line` goes where its fix belongs.
    fn with(hazard: Hazard, line: &str) -> Setup {
        let setup = Setup::new();
        match hazard {
            Hazard::NoLogin => setup.replace("dibs.toml", "links_only = true", line),
            Hazard::NoAdminKey => setup.replace("dibs.toml", &format!("admin_key = '{ADMIN_KEY}'"), line),
            Hazard::LostProtection => {
                setup.start(&[]).stop();
                setup.replace("dibs.toml", "issue_rate = 9", "");
            }
            Hazard::CheckoutUndeclared => {
                setup.replace("table.toml", STATUS, "used_at = 'redeemed_at'\n");
                setup.replace("table.toml", "# top", line);
            }
            Hazard::CheckoutUnguarded => setup.replace("table.toml", "version = 'version'", line),
            Hazard::SagaSuccessUndeclared => {
                setup.replace("sagas.toml", "reply.success = { field = 'ok' }", line)
            }
            Hazard::SagaCompensationUndeclared => setup.replace("sagas.toml", "compensate = false", line),
            Hazard::SagaCouponsUndeclared => setup.replace(
                "sagas.toml",
                ", campaigns = { field = 'campaign' }, grants = true, replacements = true",
                format!(", {line}").trim_end_matches(", "),
            ),
            Hazard::DatabaseMissing => {
                setup.replace("dibs.toml", "issue_rate", "ledger_password = 'p'\nissue_rate")
            }
            other => panic!("{other:?} needs a case"),
        }
        setup
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().to_owned()
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
    }

    fn replace(&self, file: &str, old: &str, new: &str) {
        self.write(file, &fs::read_to_string(self.path(file)).unwrap().replace(old, new));
    }

    fn start(&self, flags: &[&str]) -> Server {
        Server::start_in(
            self.path("data").as_ref(),
            &[&["--config", &self.path("dibs.toml")], flags].concat(),
        )
    }

    /// Returns the error of a server that must not start.
    #[track_caller]
    fn fail_to_start(&self, flags: &[&str]) -> String {
        let mut command = dibs_command(&["serve", "--listen", "127.0.0.1:0", "--data", &self.path("data")]);
        command.args(["--config", &self.path("dibs.toml")]).args(flags);
        let mut process = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        if process.stdout.take().unwrap().read_exact(&mut [0]).is_ok() {
            process.kill().unwrap();
        }
        let output = process.wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    }
}

/// The pre-launch checks that warn, apart from the missing backup.
fn warning_checks(server: &Server) -> Vec<String> {
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1, "data": {"policy": 7}})).expect_status(201);
    let report = api.get_as_admin("/v1/campaigns/c/checks").expect_status(200);
    let checks = report["checks"].as_array().unwrap().iter();
    let warnings = checks.filter(|check| check["warning"] == true && check["name"] != "backup");
    warnings.map(|check| check["name"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn each_hazard_of_a_server_warns_is_rejected_and_can_be_fixed_or_accepted() {
    for hazard in hazards_of(Scope::Server) {
        let (setup, info) = (Setup::with(hazard, ""), hazard.info());
        let message = setup.fail_to_start(&[STRICT]);
        assert_eq!(named_in(&message), [hazard], "{message}");

        let mut lax = setup.start(&[]);
        lax.wait_for_log(&format!("[{}]", info.name));
        let warnings = warning_checks(&lax);
        assert!(
            info.check.is_none_or(|check| warnings.iter().any(|name| name == check.name())),
            "{hazard:?}: {warnings:?}"
        );
        lax.stop();
        setup.start(&[STRICT, "--accept", info.name]).stop();

        // Its fix removes a line, which gives the setup without hazards.
        if hazard == Hazard::DatabaseMissing {
            continue;
        }
        let line = suggested_line(&message).unwrap();
        let fixed = Setup::with(hazard, &line);
        let mut server =
            fixed.start(&Vec::from_iter([STRICT, &line].into_iter().filter(|flag| flag.starts_with("--"))));
        server.stop();
        assert_eq!(named_in(&server.log()), [], "{hazard:?}");
    }
}

#[test]
fn one_message_lists_all_hazards_and_an_unknown_name_is_an_error() {
    let setup = Setup::new();
    setup.write("dibs.toml", "strict = 1");
    assert_eq!(named_in(&setup.fail_to_start(&[])), [Hazard::NoLogin, Hazard::NoAdminKey]);
    assert!(setup.fail_to_start(&["--strict=0", "--accept=no_logins"]).contains("is no hazard"));
    assert!(setup.fail_to_start(&["--strict=3"]).contains("knows only"));
}

#[test]
fn a_switch_in_place_of_the_level_names_the_number_to_write() {
    let setup = Setup::new();
    assert!(setup.fail_to_start(&["--strict=true"]).contains("strict = 2"));
    setup.write("dibs.toml", "strict = true");
    let message = setup.fail_to_start(&[]);
    assert!(message.contains("strict = 2"), "{message}");
}

#[test]
fn a_lost_settings_file_stops_a_reload_and_a_start() {
    let setup = Setup::new();
    setup.write("dibs.toml", &format!("strict = 1\nbackend_only = true\nadmin_key = '{ADMIN_KEY}'"));
    let mut server = setup.start(&["--drop-protections"]);
    setup.write("dibs.toml", "");
    server.send_sighup();
    server.wait_for_log("was not reloaded");
    Api::new(&server.address).call("GET", "/v1/api-keys", &[], b"").expect_status(401);
    server.stop();
    let message = setup.fail_to_start(&[]);
    assert!(message.contains("strict 1") && message.contains("backend_only"), "{message}");
    // The log remembers them too, as for a new node.
    fs::remove_file(setup.0.path().join("data").join(dibs_log::folder::PROTECTIONS_FILE)).unwrap();
    assert!(named_in(&setup.fail_to_start(&[])).contains(&Hazard::LostProtection));
    setup.start(&["--drop-protections"]).stop();
    setup.start(&[]).stop();
}

#[test]
fn a_revoked_key_is_rejected_where_a_claim_needs_none() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    let key = api.post("/v1/api-keys", &json!({"name": "shop", "role": "backend"})).expect_status(201);
    let call = |method, path, token: &str, body: &str| {
        api.call(method, path, &[("authorization", &format!("Bearer {token}"))], body.as_bytes()).status
    };
    let claim = |token| call("POST", "/v1/campaigns/c/claims", token, r#"{"user":"kim"}"#);
    let token = key["key"].as_str().unwrap();
    assert_eq!(claim(token), 201);
    assert!(call("DELETE", "/v1/api-keys/shop", ADMIN_KEY, "") < 300);
    assert_eq!([claim(token), call("GET", "/v1/users/kim/coupons", token, "")], [401, 401]);
    assert_eq!(claim("the-token-of-a-gateway"), 200);
}
