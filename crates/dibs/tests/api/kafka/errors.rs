//! Tests of errors: each has a helpful message and the documented exit code.

use std::{io::Read, net::TcpListener};

use crate::support::broker::{Kafka, dibs_command, expect_exit, run_with_input};

/// Commands that connect to a broker.
const COMMANDS: &[&[&str]] = &[
    &["topic", "list"],
    &["topic", "create", "--topic", "t"],
    &["produce", "--topic", "t"],
    &["consume", "--topic", "t"],
    &["consume", "--topic", "t", "--group", "g"],
    &["group", "describe", "--group", "g"],
    &["perf", "produce", "--topic", "t", "--num-records", "1", "--record-size", "1"],
    &["perf", "consume", "--topic", "t", "--messages", "1"],
    &["perf", "latency", "--topic", "t", "--num-records", "1"],
];

#[test]
fn an_unreachable_broker_is_reported() {
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    for args in COMMANDS {
        let mut all = args.to_vec();
        all.extend(["--bootstrap-server", &port]);
        let (stdout, stderr) = expect_exit(&dibs_command(&all).output().unwrap(), 3);
        assert!(
            stdout.is_empty() && stderr.contains(&format!("cannot reach {port}: connection refused")),
            "{stderr}"
        );
        assert!(stderr.contains("--bootstrap-server takes HOST:PORT"), "{stderr}");
    }
    let (_, stderr) = expect_exit(
        &dibs_command(&["topic", "list", "--bootstrap-server", "no-such-host.invalid:9092"])
            .output()
            .unwrap(),
        3,
    );
    assert!(stderr.contains("cannot reach no-such-host.invalid:9092"), "{stderr}");
}

#[test]
fn one_reachable_broker_is_enough() {
    let kafka = Kafka::start();
    let closed = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let servers = format!("{closed},{}", kafka.bootstrap);
    expect_exit(&dibs_command(&["topic", "list", "--bootstrap-server", &servers]).output().unwrap(), 0);
}

#[test]
fn a_server_that_is_not_kafka_is_reported() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            // Reads the start of the request and closes the connection.
            let _ = (&socket).read(&mut [0; 4]);
        }
    });
    let (_, stderr) =
        expect_exit(&dibs_command(&["topic", "list", "--bootstrap-server", &address]).output().unwrap(), 3);
    assert!(
        stderr.contains("does not respond as a Kafka broker") && stderr.contains("security.protocol"),
        "{stderr}"
    );
}

#[test]
fn a_silent_server_causes_a_timeout() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let setting = "socket.connection.setup.timeout.ms=300";
    let args = ["topic", "list", "--bootstrap-server", &address, "--command-property", setting];
    let (_, stderr) = expect_exit(&dibs_command(&args).output().unwrap(), 3);
    assert!(stderr.contains("no response within 300ms"), "{stderr}");
}

#[test]
fn an_unreachable_advertised_address_is_explained() {
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let advertised = format!("advertised.listeners=PLAINTEXT://127.0.0.1:{port}");
    let kafka = Kafka::start_with(&[&advertised]);
    let message = format!("broker 1 is at 127.0.0.1:{port}, and that address cannot be reached");
    let short_timeout = ["--command-property", "default.api.timeout.ms=1000"];
    kafka.run_ok(&["topic", "list"]);
    for args in [&["topic", "create", "--topic", "t"][..], &["group", "describe", "--group", "g"]] {
        let mut all = args.to_vec();
        all.extend(short_timeout);
        let (_, stderr) = kafka.run(&all, 3);
        assert!(stderr.contains(&message) && stderr.contains("advertised.listeners"), "{stderr}");
    }
}

#[test]
fn invalid_arguments_are_reported_before_connecting() {
    let unreachable = ["--bootstrap-server", "127.0.0.1:1"];
    for (args, expected) in [
        (&["topic", "create"][..], "--topic"),
        (&["topic", "create", "--topic", "t", "--partitions", "many"], "many"),
        (&["topic", "create", "--topic", "t", "--partitions", "0"], "at least 1"),
        (&["topic", "create", "--topic", "t", "--config", "x"], "NAME=VALUE"),
        (&["topic", "create", "--topic", "t", "--replica-assignment", "a"], "1:2,2:3"),
        (&["topic", "alter", "--topic", "t"], "nothing to alter"),
        (&["topic"], "create"),
        (&["produce"], "--topic"),
        (&["produce", "--topic", "t", "--compression-codec", "rar"], "rar"),
        (&["produce", "--topic", "t", "--request-required-acks", "2"], "0, 1, all"),
        (&["produce", "--topic", "t", "--property", "parse.key=maybe"], "parse.key"),
        (&["produce", "--topic", "t", "--property", "key.separator="], "empty"),
        (&["produce", "--topic", "t", "--key-format", "avro"], "base64"),
        (&["produce", "--topic", "t", "--producer-property", "linger.ms=soon"], "linger.ms=soon"),
        (&["consume"], "--topic"),
        (&["consume", "--topic", "t", "--include", "x"], "--include"),
        (&["consume", "--include", "("], "regular expression"),
        (&["consume", "--topic", "t", "--offset", "5"], "--partition <N>"),
        (&["consume", "--topic", "t", "--partition", "0", "--offset", "middle"], "middle"),
        (&["consume", "--topic", "t", "--partition", "0", "--group", "g"], "--group"),
        (&["consume", "--topic", "t", "--isolation-level", "serializable"], "read_committed"),
        (&["consume", "--topic", "t", "--key-deserializer", "x.AvroDeserializer"], "AvroDeserializer"),
        (&["group", "describe"], "--all-groups"),
        (&["group", "reset-offsets", "--group", "g", "--topic", "t"], "--to-earliest"),
        (
            &["group", "reset-offsets", "--group", "g", "--topic", "t", "--to-earliest", "--to-latest"],
            "--to-latest",
        ),
        (&["group", "reset-offsets", "--group", "g", "--to-earliest"], "--all-topics"),
        (&["group", "reset-offsets", "--topic", "t", "--to-earliest"], "--group"),
        (&["group", "reset-offsets", "--group", "g", "--topic", "t", "--to-datetime", "today"], "today"),
        (&["group", "reset-offsets", "--group", "g", "--topic", "t", "--by-duration", "soon"], "PT1H30M"),
        (&["group", "reset-offsets", "--group", "g", "--from-file", "/no/such/file"], "/no/such/file"),
        (&["perf", "produce", "--topic", "t", "--num-records", "1"], "--record-size"),
        (
            &[
                "perf",
                "produce",
                "--topic",
                "t",
                "--num-records",
                "1",
                "--record-size",
                "1",
                "--throughput",
                "0",
            ],
            "-1",
        ),
        (&["topic", "list", "--command-config", "/no/such/file"], "the file of --command-config"),
        (&["topic", "list", "--command-property", "security.protocol=QUIC"], "SASL_SSL"),
        (&["topic", "list", "--command-property", "security.protocol=SASL_SSL"], "SCRAM-SHA-512"),
        (&["topic", "list", "--command-property", "ssl.truststore.location=a.jks"], "PEM"),
    ] {
        let mut all = args.to_vec();
        if args.len() > 1 {
            all.extend(unreachable);
        }
        let output = run_with_input(&all, b"");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && stderr.contains(expected), "{args:?}: {stderr}");
    }
    let (_, stderr) = expect_exit(
        &dibs_command(&["topic", "list", "--bootstrap-server", "localhost"]).output().unwrap(),
        2,
    );
    assert!(stderr.contains("127.0.0.1:9092"), "{stderr}");
}

#[test]
fn unknown_client_settings_cause_a_warning() {
    let kafka = Kafka::start();
    let file = tempfile::NamedTempFile::new().unwrap();
    let text =
        format!("bootstrap.servers={}\nclient.id=mine\nlinger.ms=1\nsasl.mechanizm=PLAIN\n", kafka.bootstrap);
    std::fs::write(file.path(), text).unwrap();
    let path = file.path().to_str().unwrap();
    let (_, stderr) =
        expect_exit(&dibs_command(&["topic", "list", "--command-config", path]).output().unwrap(), 0);
    assert_eq!(stderr, "dibs: warning: the setting sasl.mechanizm is not known here and has no effect\n");
    // Other tools of Kafka have other names for this flag.
    for args in [
        vec!["consume", "--topic", "t", "--consumer.config", path],
        vec!["produce", "--topic", "t", "--producer.config", path],
    ] {
        let (_, stderr) = expect_exit(&run_with_input(&args, b""), if args[0] == "produce" { 0 } else { 1 });
        assert!(stderr.contains("sasl.mechanizm"), "{stderr}");
    }
}

#[test]
fn completions_contain_the_kafka_flags() {
    let (script, _) = expect_exit(&dibs_command(&["completions", "bash"]).output().unwrap(), 0);
    for word in ["reset-offsets", "--from-beginning", "--bootstrap-server", "--producer-props"] {
        assert!(script.contains(word), "{word}");
    }
}

#[test]
fn a_broker_listens_beyond_loopback_only_with_a_login_or_by_its_properties_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "listeners=PLAINTEXT://192.0.2.1:0").unwrap();
    let file = file.path().to_str().unwrap();
    for (flags, is_rejected) in [
        (&["--listen", "192.0.2.1:0"][..], true),
        (&["--set", "listeners=PLAINTEXT://kafka.example:0"], true),
        (&["--config", file, "--listen", "192.0.2.2:0"], true),
        (&["--config", file], false),
        (
            &[
                "--set",
                "listeners=SASL_PLAINTEXT://192.0.2.1:0",
                "--set",
                "sasl.enabled.mechanisms=SCRAM-SHA-256",
            ],
            false,
        ),
    ] {
        // A file is no data directory, so even an accepted broker ends before it listens.
        let output = dibs_command(&[&["broker", "--data", file], flags].concat()).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        let expected = if is_rejected { "require a login" } else { file };
        assert!(!output.status.success() && error.contains(expected), "{flags:?}: {error}");
    }
}
