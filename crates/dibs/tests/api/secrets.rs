//! Tests that secrets do not appear in logs, errors and help texts, and that their files are private.

use std::{
    fs::{self, Permissions},
    os::unix::fs::{PermissionsExt, chown},
    path::Path,
};

use serde_json::json;

use crate::support::{
    commands::expect_exit,
    contract::Api,
    server::{ADMIN_KEY, Server, dibs_command, fixture},
    tokens,
};

/// Used for every secret in these tests. No output may contain it.
const MARKER: &str = "marker-0123456789";

/// Runs a command and returns its stdout and stderr.
fn output(args: &[&str], env: &[(&str, &str)]) -> String {
    let output = dibs_command(args).envs(env.iter().copied()).output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    String::from_utf8_lossy_owned(text)
}

#[test]
fn no_command_prints_the_password_of_a_refused_database() {
    for url in [
        format!("jdbc:postgresql://127.0.0.1:1/shop?password={MARKER}&sslmode=maybe"),
        format!("mysql://dibs:42?{MARKER}@127.0.0.1:1/shop?sslmode=maybe"),
        format!("host=127.0.0.1 port=1 password={MARKER} sslmode=maybe "),
    ] {
        let side = format!("{url}{}table=t&key=id", if url.contains('?') { '&' } else { '?' });
        for args in [
            &["serve", "--print-config", "--ledger", &url][..],
            &["replay", "--into", &url],
            &["relay", "--from", &url],
            &["reconcile", "--left", &side, "--right", &side],
        ] {
            let text = output(args, &[]);
            assert!(text.contains("sslmode") && !text.contains(MARKER), "{args:?}: {text}");
        }
    }
}

#[test]
fn server_errors_contain_no_secret() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        fs::write(&path, text.replace("MARKER", MARKER)).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let jaas = format!("sasl.jaas.config=Module required user_a=\"{MARKER}\";");
    let plain = format!("listener.name.x.plain.sasl.jaas.config=user_a=\"{MARKER}\";");
    let password = format!("ssl.keystore.password={MARKER}");
    let spaced = format!("ssl.keystore.password {MARKER}");
    let not_ascii = format!("{MARKER}-é");
    let good = file("good.toml", "admin_key = \"MARKER\"\nkafka_set = [\"ssl.key.password=MARKER\"]");
    let syntax = file("syntax.toml", "listen = \"127.0.0.1:0\"\nadmin_key = \"MARKER");
    let bare = file("bare.toml", "secret = MARKER");
    let kind = file("kind.toml", "in_flight = \"MARKER\"");
    let list = file("list.toml", "admin_key = [\"MARKER\"]");
    let properties = file(
        "server.properties",
        "listeners=PLAINTEXT://127.0.0.1:0\nssl.key.password=MARKER\nno.such=MARKER",
    );
    let cut = file("cut.properties", "sasl.jaas.config=Module required\n  user_a=\"MARKER\";");
    let sasl = [
        "--kafka-set",
        "listeners=X://127.0.0.1:0",
        "--kafka-set",
        "listener.security.protocol.map=X:SASL_PLAINTEXT",
        "--kafka-set",
        "sasl.enabled.mechanisms=PLAIN",
        "--kafka-set",
        &plain,
    ];
    for args in [
        &[
            "--print-config",
            "--admin-key",
            MARKER,
            "--kafka-listen",
            "127.0.0.1:0",
            "--kafka-set",
            &password,
            "--kafka-set",
            &jaas,
        ][..],
        &["--print-config", "--admin-key", &not_ascii],
        &["--print-config", "--secret", MARKER],
        &["--print-config", "--kafka-set", &spaced],
        &[&["--print-config"][..], &sasl].concat(),
        &["--print-config", "--config", &good],
        &["--print-config", "--config", &syntax],
        &["--print-config", "--config", &bare],
        &["--print-config", "--config", &kind],
        &["--print-config", "--config", &list],
        &["--print-config", "--kafka-config", &properties],
        &["--print-config", "--kafka-config", &cut],
        &["--secret", MARKER],
        &["--admin-key", MARKER, "--admin-key", MARKER],
        &["--admin_key", MARKER],
        &[&format!("--jwt-hmac-secret-base64={MARKER}")],
        &[&format!("--admin-keys={MARKER}")],
        &["--help"],
    ] {
        let env = [("DIBS_ADMIN_KEY", MARKER), ("DIBS_SECRET", MARKER)];
        let data = folder.path().join("unused");
        let all = [&["serve", "--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()], args].concat();
        for env in [&[][..], &env] {
            if env.is_empty() && args == ["--help"] {
                continue;
            }
            let stderr = output(&all, env);
            assert!(!stderr.is_empty() && !stderr.contains(MARKER), "{args:?}: {stderr}");
        }
    }
}

#[test]
fn tool_errors_contain_no_secret() {
    let folder = tempfile::tempdir().unwrap();
    let jaas = format!("sasl.jaas.config=Module required user_a=\"{MARKER}\";");
    let spaced = format!("ssl.keystore.password {MARKER}");
    let scram = format!("SCRAM-SHA-256=[name=a,password={MARKER}");
    let url = format!("http://admin:{MARKER}@127.0.0.1:1");
    let not_ascii = format!("{MARKER}-é");
    for args in [
        &["broker", "--set", &spaced][..],
        &[
            "broker",
            "--data",
            folder.path().join("broker").to_str().unwrap(),
            "--listen",
            "127.0.0.1:0",
            "--add-scram",
            &scram,
        ],
        &[
            "topic",
            "list",
            "--command-property",
            &jaas,
            "--command-property",
            "security.protocol=SASL_PLAINTEXT",
        ],
        &["topic", "list", "--command-property", &spaced],
        &["campaign", "list", "--url", "http://127.0.0.1:1", "--admin-key", MARKER],
        &["campaign", "list", "--url", "http://127.0.0.1:1", "--admin-key", &not_ascii],
        &["campaign", "list", "--url", &url],
        &["campaign", "--help"],
        &["rush", "--campaign", "c", "--url", &url],
        &["rush", "--campaign", "c", "--url", "http://127.0.0.1:1", "--admin-key", &not_ascii],
        &["rush", "--help"],
        &["audit", "--data", folder.path().to_str().unwrap(), "--secret", MARKER],
        &["audit", "--help"],
    ] {
        let stderr = output(args, &[("DIBS_ADMIN_KEY", MARKER), ("DIBS_SECRET", MARKER)]);
        assert!(!stderr.is_empty() && !stderr.contains(MARKER), "{args:?}: {stderr}");
    }
}

/// Runs a server with the highest log level and a secret in every setting that can contain one.
#[test]
fn server_logs_contain_no_secret() {
    let folder = tempfile::tempdir().unwrap();
    let (config, secret, kafka) =
        (folder.path().join("dibs.toml"), folder.path().join("hmac"), folder.path().join("kafka"));
    fs::write(&config, format!("admin_key = \"{MARKER}\"\n")).unwrap();
    fs::write(&secret, format!("{MARKER}-{MARKER}-{MARKER}")).unwrap();
    fs::write(&kafka, format!("listeners=PLAINTEXT://127.0.0.1:0\nssl.key.password={MARKER}\n")).unwrap();
    let hex = "ab".repeat(32);
    let args = [("--config", &config), ("--jwt-hmac-secret-file", &secret), ("--kafka-config", &kafka)];
    let mut all = vec!["-vv", "--jwt-user-claim=sub"];
    all.extend(args.iter().flat_map(|(flag, file)| [*flag, file.to_str().unwrap()]));
    let mut server = Server::start_with_env(&folder.path().join("data"), &all, &[("DIBS_SECRET", &hex)]);
    let api = Api::new(&server.address);
    let authorization = format!("Bearer {MARKER}");
    let shown = [("authorization", &*authorization)];
    api.call("POST", "/v1/campaigns", &shown, json!({"id": "c", "stock": 1}).to_string().as_bytes())
        .expect_status(201);
    let wrong = [("authorization", &*format!("{authorization}-wrong"))];
    api.call("POST", "/v1/campaigns/c/claims", &wrong, b"").expect_problem(401, "user_unknown");
    fs::write(&config, format!("admin_key = \"{MARKER}\"\nin_flight = \"{MARKER}\"")).unwrap();
    server.send_sighup();
    server.wait_for_log("was not reloaded");
    assert_eq!(server.stop().code(), Some(0));
    let stderr = server.log();
    assert!(!stderr.contains(MARKER) && !stderr.contains(&hex), "{stderr}");
}

#[test]
fn a_secret_comes_from_its_variable_or_from_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let (key, hmac) = (folder.path().join("key"), MARKER.repeat(2));
    fs::write(&key, format!("{ADMIN_KEY}\r\n")).unwrap();
    let env = [
        ("DIBS_ADMIN_KEY", ""),
        ("DIBS_ADMIN_KEY_FILE", key.to_str().unwrap()),
        ("DIBS_JWT_HMAC_SECRET", &hmac),
        ("DIBS_JWT_USER_CLAIM", "sub"),
    ];
    let server = Server::start_with_env(&folder.path().join("data"), &[], &env);
    let create = |flags: &[&str]| {
        let mut command = dibs_command(&["campaign", "--url", &server.url()]);
        command
            .args(flags)
            .args(["create", "c", "--stock", "2", "--customers-claim"])
            .envs(env)
            .output()
            .unwrap()
    };
    expect_exit(&create(&["--admin-key", MARKER]), 1);
    expect_exit(&create(&[]), 0);
    fs::write(&key, "\n").unwrap();
    assert!(expect_exit(&create(&[]), 2).contains("empty file"));

    let api = Api::new(&server.address);
    api.call("POST", "/v1/campaigns/c/claims", &[], br#"{"user":"ann"}"#).expect_status(401);
    let claims = json!({"sub": "ann", "exp": tokens::valid_claims("ann")["exp"]});
    tokens::claim(&api, &tokens::token("HS256", &claims, &tokens::secret(hmac.as_bytes())))
        .expect_status(201);
}

#[test]
fn a_variable_can_replace_each_file_of_a_server() {
    let pem = |name| fs::read_to_string(fixture(name)).unwrap();
    let files = [
        ("--config", "events = 'https://127.0.0.1:1'\nledger = 'postgres://dibs@127.0.0.1:1/dibs'".to_owned()),
        ("--secret-file", "ab".repeat(32)),
        ("--ledger-password-file", MARKER.into()),
        ("--webhook-secret-file", format!("whsec_{}", "abcd".repeat(8))),
        ("--webhook-ca-file", pem("p256.crt.pem")),
        ("--tls-cert", pem("p256.crt.pem")),
        ("--tls-key", pem("p256.pem")),
        ("--jwt-key", pem("rsa.pub.pem")),
        ("--kafka-config", "listeners=PLAINTEXT://127.0.0.1:0".into()),
        ("--sagas", "[saga.s]\nstep = [{ name = 'a', command = 't', compensate = false, reply.success.field = 'ok' }]".into()),
        (
            "--coupon-table",
            "table = 't'\nkey = ['code']\ncheckout_in_shop = false\ncolumns = { code = 'code', member = 'user' }".into(),
        ),
    ];
    let mut command = dibs_command(&["serve", "--print-config", "--jwt-user-claim=sub"]);
    for (number, (flag, content)) in files.iter().enumerate() {
        command.arg(format!("{flag}=env:V{number}")).env(format!("V{number}"), content);
    }
    expect_exit(&command.output().unwrap(), 0);
    for (number, (flag, content)) in files.iter().enumerate() {
        let error = expect_exit(&command.env(format!("V{number}"), "").output().unwrap(), 2);
        assert!(error.contains("the variable is empty"), "{flag}: {error}");
        command.env(format!("V{number}"), content);
    }
}

/// Walks the variables of the reference, so it covers a new secret too.
#[test]
fn no_variable_of_a_server_prints_a_secret_in_place_of_its_file() {
    let is_read = |name: &str| {
        let output = dibs_command(&["serve", "--print-config"]).env(name, MARKER).output().unwrap();
        let stderr = crate::support::commands::stderr(&output);
        !stderr.contains("is not a setting") && (!output.status.success() || name.contains("WEBHOOK"))
    };
    let names = crate::support::commands::documented_variables(&["server"]);
    let names = names.iter().map(String::as_str);
    let names = Vec::from_iter(
        names.filter(|name| name.ends_with("_FILE") && *name != "DIBS_WEBHOOK_CA_FILE" && is_read(name)),
    );
    assert!(names.contains(&"DIBS_ADMIN_KEY_FILE") && names.contains(&"DIBS_WEBHOOK_SECRET_FILE"));
    for name in names {
        let stderr = |name: &str, value: &str| {
            let mut command = dibs_command(&["serve", "--print-config"]);
            if name.contains("WEBHOOK") {
                command.args(["--events", "http://127.0.0.1:1"]);
            }
            if name.contains("LEDGER_PASSWORD") {
                command.args(["--ledger", "postgres://dibs@127.0.0.1:1/shop"]);
            }
            let stderr = crate::support::commands::stderr(&command.env(name, value).output().unwrap());
            assert!(!stderr.contains(MARKER), "{name}: {stderr}");
            stderr
        };
        assert!(stderr(name, MARKER).contains("cannot read"), "{name}");
        stderr(name, &format!("env:{MARKER}"));
        stderr(name.trim_end_matches("_FILE"), MARKER);
    }
}

#[test]
fn no_command_prints_a_misplaced_secret() {
    let folder = tempfile::tempdir().unwrap();
    fs::copy(fixture("p256.crt.pem"), folder.path().join("cert")).unwrap();
    for line in [
        "serve --jwt-key MARKER",
        "serve --tls-cert cert --tls-key MARKER",
        "serve --tls-key cert --tls-cert BEGIN\nMARKER",
        "serve --config partitions=1\nadmin_key='MARKER'",
        "serve --kafka-config MARKER",
        "serve --ledger mysql://127.0.0.1:1/d --log kafka://127.0.0.1:1 --log-config MARKER",
        "serve --ledger mysql://127.0.0.1:1/d --log kafka://u:MARKER@127.0.0.1",
        "relay --from sqlite:outbox --to 127.0.0.1:1 --to-config MARKER",
        "relay --from sqlite:outbox --to http://127.0.0.1:1 --webhook-secret-file MARKER",
        "relay --from sqlite:outbox --to u:MARKER@127.0.0.1",
        "topic list --bootstrap-server 127.0.0.1:1 --command-config MARKER",
        "topic list --bootstrap-server 127.0.0.1:1?password=MARKER",
        "topic list --bootstrap-server u:MARKER@127.0.0.1",
        "rush --campaign c --url http://127.0.0.1:1 --jwt-signing-key MARKER",
        "rush --campaign c --url http://127.0.0.1:1 --jwt-hmac-secret-file MARKER",
    ] {
        let mut command = dibs_command(&Vec::from_iter(line.split(' ')));
        let output = command.current_dir(folder.path()).env("DIBS_SECRET", "ab".repeat(32)).output().unwrap();
        let error = expect_exit(&output, 2);
        assert!(error.contains("cannot") && !error.contains("MARKER"), "{line}: {error}");
    }
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

/// Returns the folder and all files and folders in it.
fn list_recursively(folder: &Path) -> Vec<std::path::PathBuf> {
    let mut found = vec![folder.to_owned()];
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() { found.extend(list_recursively(&path)) } else { found.push(path) }
    }
    found
}

/// The usual umask would let all users read new files.
#[test]
fn only_the_owner_can_read_a_data_folder() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let mut server = Server::start_in(&data, &["--kafka-listen", "127.0.0.1:0"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 10})).expect_status(201);
    api.claim("c", "u").expect_status(201);
    // Until then, files about events in transit come and go.
    crate::support::server::wait_until("the coupon is issued", || {
        (api.get("/v1/campaigns/c").expect_status(200)["issued"] == 1).then_some(())
    });
    let check = |names: &[&str]| {
        let found = list_recursively(&data);
        for path in &found {
            let expected = if path.is_dir() { 0o700 } else { 0o600 };
            assert_eq!(mode(path), expected, "{}", path.display());
        }
        for name in names {
            assert!(found.contains(&data.join(name)), "{name}");
        }
    };
    check(&["secret.key", "ledger.db", "ledger.db-wal", "dibs.claims-0"]);
    assert_eq!(server.stop().code(), Some(0));
    check(&["decider-0.snapshot"]);
    assert!(!server.log().contains("chmod"), "{}", server.log());
}

#[test]
fn a_shared_folder_or_file_causes_a_warning() {
    let folder = tempfile::tempdir().unwrap();
    let (data, config) = (folder.path().join("data"), folder.path().join("dibs.toml"));
    Server::start_in(&data, &[]).stop();
    let share = |path: &Path| fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    let warnings = || {
        let mut server =
            Server::start_in(&data, &["--config", config.to_str().unwrap(), "--drop-protections"]);
        server.stop();
        let stderr = server.log();
        stderr.lines().filter(|line| line.contains("chmod")).map(str::to_owned).collect::<Vec<_>>()
    };
    fs::write(&config, "admin_key = \"0123456789abcdef\"").unwrap();
    share(&config);
    share(&data.join("secret.key"));
    share(&data.join("ledger.db"));
    let found = warnings();
    assert_eq!(found.len(), 3, "{found:?}");
    for path in [&config, &data.join("secret.key"), &data.join("ledger.db")] {
        let command = format!("chmod 600 {}", path.display());
        assert!(found.iter().any(|line| line.contains(&command)), "{found:?}");
    }
    // Only root can give a file away. Without the first command, the second one would lock the server out.
    if chown(&config, Some(1), None).is_ok() {
        let command = format!("chown 0 {0} && chmod 600 {0}", config.display());
        assert!(warnings().iter().any(|line| line.contains(&command)));
    }
    fs::write(&config, "kafka_listen = '127.0.0.1:0'\nkafka_set = ['ssl.key.password=p']").unwrap();
    assert!(warnings().iter().any(|line| line.contains("dibs.toml")));
    share(&data);
    fs::write(&config, "in_flight = 7").unwrap();
    let found = warnings();
    assert_eq!(found.len(), 1, "a configuration file without secrets needs no warning: {found:?}");
    assert!(found[0].contains(&format!("chmod -R go-rwx {}", data.display())), "{found:?}");
}
