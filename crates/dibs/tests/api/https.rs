//! HTTPS without a gateway.

use std::{
    fs,
    io::{self, Read, Write},
    net::TcpStream,
    sync::Arc,
};

use rustls::{ClientConfig, ClientConnection, HandshakeKind, StreamOwned};
use serde_json::{Value, json};

use crate::support::{
    checks::{Kind, check},
    commands::refused_start,
    contract::Api,
    endpoint::certificate,
    http::{Connection, TIMEOUT},
    https::{browser, start},
    server::{Server, dibs_command, fixture, run_dibs, wait_until},
    staff::put_page,
};

/// Returns the whole response, and the kind of the handshake.
fn get(browser: &Arc<ClientConfig>, address: &str, path: &str) -> io::Result<(String, HandshakeKind)> {
    let session = ClientConnection::new(browser.clone(), "localhost".try_into().unwrap()).unwrap();
    let mut stream = StreamOwned::new(session, TcpStream::connect(address)?);
    stream.sock.set_read_timeout(Some(TIMEOUT))?;
    write!(stream, "GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok((response, stream.conn.handshake_kind().unwrap()))
}

#[test]
fn a_second_connection_resumes_the_session() {
    let (server, browser) = (start(&[]), browser());
    for expected in [HandshakeKind::Full, HandshakeKind::Resumed] {
        let (response, handshake) = get(&browser, &server.address, "/v1/openapi.json").unwrap();
        assert!(response.starts_with("HTTP/1.1 200") && response.trim_end().ends_with('}'));
        assert_eq!(handshake, expected);
    }
}

#[test]
fn plain_http_at_a_port_with_a_certificate_is_told_so() {
    let server = start(&[]);
    let response = Connection::open(&server.address).request("GET", "/healthz", &[], b"");
    assert_eq!(response.status, 400);
    assert!(response.text().contains("https://"), "{}", response.text());
}

#[test]
fn beside_a_public_port_the_staff_on_this_machine_need_no_certificate() {
    let mut server = start(&["--public-listen", "127.0.0.1:0", "--user-header", "x-user"]);
    Api::new(&server.address).post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    let (page, _) = get(&browser(), &server.public_address(), "/e/c").unwrap();
    assert!(page.starts_with("HTTP/1.1 200") && !page.contains("http://localhost"), "{page}");
}

#[test]
fn a_certificate_for_the_public_port_serves_customers_and_its_loss_stops_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let (chain, key) = (certificate("localhost.pem"), certificate("localhost.key.pem"));
    let without_tls = ["--public-listen", "127.0.0.1:0", "--user-header", "x-user"];
    let with_tls = [&without_tls[..], &["--public-tls-cert", &chain, "--public-tls-key", &key]].concat();
    let mut server = Server::start_in(folder.path(), &with_tls);

    let (response, _) = get(&browser(), &server.public_address(), "/readyz").unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");

    server.stop();
    assert!(refused_start(folder.path(), &without_tls).contains("- public_tls"));
}

#[test]
fn a_renewed_certificate_is_used_as_soon_as_both_files_fit() {
    let folder = tempfile::tempdir().unwrap();
    let [chain, key] =
        ["chain.pem", "key.pem"].map(|name| folder.path().join(name).to_str().unwrap().to_owned());
    fs::copy(certificate("localhost.pem"), &chain).unwrap();
    fs::copy(certificate("localhost.key.pem"), &key).unwrap();
    let server = Server::start(&["--tls-cert", &chain, "--tls-key", &key]);
    let is_trusted = || get(&browser(), &server.address, "/healthz").is_ok();
    // As an editor on Windows saves it. The browser does not trust this certificate.
    let renewed = fs::read_to_string(fixture("p256.crt.pem")).unwrap();
    fs::write(&chain, format!("\u{feff}{}", renewed.replace('\n', "\r\n"))).unwrap();
    server.send_sighup();
    server.wait_for_log("the certificate was not reloaded, the old one stays in use");
    assert!(is_trusted());
    fs::copy(fixture("p256.expired.pem"), &chain).unwrap();
    fs::copy(fixture("p256.pem"), &key).unwrap();
    server.send_sighup();
    server.wait_for_log("the old one stays in use: the new one is valid from");
    assert!(is_trusted());
    fs::copy(fixture("p256.crt.pem"), &chain).unwrap();
    wait_until("the server sends the new certificate", || (!is_trusted()).then_some(()));
    server.wait_for_log("the certificate was reloaded");
}

#[test]
fn the_checks_warn_of_a_link_whose_certificate_has_another_name_or_authority() {
    let (chain, key) = (certificate("localhost.pem"), certificate("localhost.key.pem"));
    let flags = [
        "--tls-cert",
        &chain,
        "--tls-key",
        &key,
        "--public-listen",
        "127.0.0.1:0",
        "--user-header",
        "x-user",
    ];
    for (host, authority, warns) in [
        ("localhost", certificate("ca.pem"), false),
        ("127.0.0.1", certificate("ca.pem"), true),
        ("localhost", fixture("p256.crt.pem"), true),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let mut server = Server::start_with_env(folder.path(), &flags, &[("SSL_CERT_FILE", &authority)]);
        let url = format!("https://{}/e/summer", server.public_address().replace("127.0.0.1", host));
        let api = Api::new(&server.address);
        api.post("/v1/campaigns", &json!({"id": "summer", "customers_claim": true, "stock": 1}))
            .expect_status(201);
        put_page(&api, "summer", &json!({ "url": url })).expect_status(200);
        let link = check(&server, "summer", Kind::Link);
        assert_eq!(link.is_object(), warns, "{link}");
        assert_eq!(link.to_string().contains("certificate"), warns, "{link}");
    }
}

#[test]
fn unusable_files_stop_the_start_with_their_cause() {
    let folder = tempfile::tempdir().unwrap();
    let (chain, key) = (certificate("localhost.pem"), certificate("localhost.key.pem"));
    let public = ["--public-tls-cert", &chain, "--public-tls-key", &key];
    let public_port = ["--public-listen", "127.0.0.1:0", "--user-header", "x-user"];
    let both = [&public[..], &public_port, &["--tls-cert", &chain, "--tls-key", &key]].concat();
    for (args, cause) in [
        (&["--tls-cert", &chain][..], "needs both --tls-cert and --tls-key"),
        (&["--tls-cert", &key, "--tls-key", &chain], "it has no certificate"),
        (&["--tls-cert", &chain, "--tls-key", &chain], "it has no unencrypted private key"),
        (&["--tls-cert", &chain, "--tls-key", &fixture("p256.pem")], "it belongs to another one"),
        (&public[..2], "needs both --public-tls-cert and --public-tls-key"),
        (&public, "--public-tls-cert needs --public-listen"),
        (&both, "set either --tls-cert for both ports, or --public-tls-cert"),
    ] {
        let output = run_dibs(
            &[&["serve", "--listen", "127.0.0.1:0", "--data", folder.path().to_str().unwrap()], args]
                .concat(),
        );
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && stderr.contains(cause), "{output:?}");
    }
}

#[test]
fn a_rush_speaks_https_to_a_server_that_it_trusts() {
    let server = start(&[]);
    let url = format!("https://{}", server.address.replace("127.0.0.1", "localhost"));
    let crowd =
        "rush --campaign c --mode crowd --users 50 --within 0s --create-stock 5 --opens-in 0s --json --url";
    let rush = || dibs_command(&[&crowd.split(' ').collect::<Vec<_>>()[..], &[&url]].concat());
    let refused = rush().output().unwrap();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("SSL_CERT_FILE"), "{refused:?}");
    let output = rush().env("SSL_CERT_FILE", certificate("ca.pem")).output().unwrap();
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    assert_eq!((&report["exact"], &report["won"], &report["retries"]), (&json!(true), &json!(5), &json!(0)));
}

#[test]
fn reconcile_reads_coupons_over_https() {
    let server = start(&[]);
    let url = format!("https://{}", server.address.replace("127.0.0.1", "localhost"));
    let mut reconcile = dibs_command(&["reconcile", "--left", &url, "--right", &url]);
    let output = reconcile.env("SSL_CERT_FILE", certificate("ca.pem")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
