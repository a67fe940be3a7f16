//! The variables for proxies and authorities, in the calls of a command.

use std::process::Output;

use crate::support::{
    commands::expect_exit,
    endpoint::{Endpoint, Tls, certificate},
    server::dibs_command,
};

const NO_CAMPAIGNS: (&str, &str) = ("200 OK", r#"{"campaigns":[]}"#);

fn list_campaigns(url: &str, env: &[(&str, &str)]) -> Output {
    dibs_command(&["campaign", "list", "--url", url]).envs(env.iter().copied()).output().unwrap()
}

#[test]
fn a_call_to_loopback_uses_no_proxy() {
    let proxy = Endpoint::start(Tls::Off, &[("403 Forbidden", "")]);
    for variable in ["HTTPS_PROXY", "http_proxy", "ALL_PROXY"] {
        let server = Endpoint::start(Tls::Off, &[NO_CAMPAIGNS]);
        expect_exit(&list_campaigns(&server.url, &[(variable, &proxy.url)]), 0);
    }
    assert!(proxy.requests().is_empty());
}

#[test]
fn a_call_goes_through_the_proxy_of_its_scheme() {
    let plain = Endpoint::start(Tls::Off, &[("200 OK", ""), NO_CAMPAIGNS]);
    let secure = Endpoint::start(Tls::Off, &[("407 Login", "")]);
    let with_login = secure.url.replace("://", "://kim:secret@");
    let env = [("http_proxy", &*plain.url), ("HTTPS_PROXY", &with_login)];

    expect_exit(&list_campaigns("http://dibs.invalid", &env), 0);
    assert!(plain.requests()[0].head.starts_with("CONNECT dibs.invalid:80 "));

    let error = expect_exit(&list_campaigns("https://dibs.invalid", &env), 3);
    let head = &secure.requests()[0].head;
    assert!(
        head.starts_with("CONNECT dibs.invalid:443 ") && head.contains("Basic a2ltOnNlY3JldA=="),
        "{head}"
    );
    assert!(["HTTPS_PROXY", "407", "NO_PROXY"].iter().all(|part| error.contains(part)), "{error}");
    assert!(!error.contains("secret"), "{error}");
}

#[test]
fn ssl_cert_file_and_ssl_cert_dir_name_a_private_authority() {
    let server = Endpoint::start(Tls::On, &[NO_CAMPAIGNS; 2]);
    let error = expect_exit(&list_campaigns(&server.url, &[]), 3);
    assert!(error.contains("unknown CA") && error.contains("SSL_CERT_FILE"), "{error}");
    expect_exit(&list_campaigns(&server.url, &[("SSL_CERT_FILE", &certificate("ca.pem"))]), 0);
    expect_exit(&list_campaigns(&server.url, &[("SSL_CERT_DIR", &certificate(""))]), 0);
    let error = expect_exit(&list_campaigns(&server.url, &[("SSL_CERT_FILE", "missing.pem")]), 3);
    assert!(error.contains("missing.pem") && error.contains("unset SSL_CERT_FILE"), "{error}");
}

#[test]
fn a_certificate_must_name_the_host() {
    let url = Endpoint::start(Tls::On, &[NO_CAMPAIGNS]).url.replace("localhost", "127.0.0.1");
    let error = expect_exit(&list_campaigns(&url, &[("SSL_CERT_FILE", &certificate("ca.pem"))]), 3);
    assert!(error.contains("not valid for name"), "{error}");
}
