//! Tests of how requests identify their user: by the body, by a header of the gateway, or by a JWT.

use std::collections::HashMap;

use ring::{rand::SystemRandom, signature};
use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    server::{Server, fixture, run_dibs, wait_until},
    tokens::{
        SigningKey, claim, der, ed25519, hs256, now, read, rsa, secret, signed, start_with_args, token,
        valid_claims,
    },
};

fn start_with_key_file(file: &str) -> Server {
    let flag = if file.starts_with("hs") { "--jwt-hmac-secret-file" } else { "--jwt-key" };
    start_with_args(&[flag, &fixture(file), "--jwt-user-claim=sub"])
}

fn p256() -> SigningKey {
    let algorithm = &signature::ECDSA_P256_SHA256_FIXED_SIGNING;
    let key = signature::EcdsaKeyPair::from_pkcs8(algorithm, &der("p256.pem"), &SystemRandom::new());
    SigningKey::P256(key.unwrap())
}

fn with_kid(kid: &str, algorithm: &str, key: &SigningKey) -> String {
    signed(&json!({"alg": algorithm, "kid": kid}), &valid_claims("u"), key)
}

/// Sends JWTs with invalid claims and a valid signature. All must be refused.
fn check_invalid_claims(api: &Api<'_>, algorithm: &str, key: &SigningKey) {
    // Servers usually tolerate a clock difference of a minute, so these times are an hour off.
    for (what, claims) in [
        ("expired", json!({"sub": "u", "exp": now() - 3_600})),
        ("not valid yet", json!({"sub": "u", "exp": now() + 7_200, "nbf": now() + 3_600})),
        ("no exp", json!({"sub": "u"})),
        ("no sub", json!({"exp": now() + 3_600, "user": "u"})),
        ("sub is a fraction", json!({"sub": 1.5, "exp": now() + 3_600})),
        ("sub is null", json!({"sub": null, "exp": now() + 3_600})),
        ("exp is no number", json!({"sub": "u", "exp": "tomorrow"})),
    ] {
        let refused = claim(api, &token(algorithm, &claims, key));
        assert_eq!(refused.status, 401, "{what}: {}", refused.text());
        refused.expect_problem(401, "user_unknown");
    }
    for user in ["", "a\u{0}b", &"x".repeat(129)] {
        claim(api, &token(algorithm, &valid_claims(user), key)).expect_problem(422, "invalid_request");
    }
}

/// Sends JWTs that were changed after signing, or never signed. All must be refused.
fn check_forged_tokens(api: &Api<'_>, algorithm: &str, key: &SigningKey) {
    let real = token(algorithm, &valid_claims("u"), key);
    let parts: Vec<&str> = real.split('.').collect();
    let other = token(algorithm, &valid_claims("v"), key);
    let other: Vec<&str> = other.split('.').collect();
    // Base64url of {"alg":"none"} and of {"alg":"None","typ":"JWT"}.
    let (none, capital) = ("eyJhbGciOiJub25lIn0", "eyJhbGciOiJOb25lIiwidHlwIjoiSldUIn0");
    for bad in [
        String::new(),
        "x".into(),
        "..".into(),
        "a.b.c.d".into(),
        "é.é.é".into(),
        parts[..2].join("."),
        format!("{}.{}.", parts[0], parts[1]),
        format!("{}.{}.{}", parts[0], other[1], parts[2]),
        format!("{}.{}.{}", none, parts[1], parts[2]),
        format!("{}.{}.", none, parts[1]),
        format!("{}.{}", none, parts[1]),
        format!("{}.{}.", capital, parts[1]),
        format!("{}.{}.{}", parts[0], parts[1], &parts[2][..parts[2].len() - 4]),
        format!("{}.{}.{}", parts[0], "A".repeat(8_000), parts[2]),
    ] {
        let refused = claim(api, &bad);
        assert_eq!(refused.status, 401, "{bad}: {}", refused.text());
        refused.expect_problem(401, "user_unknown");
    }
}

#[test]
fn an_hmac_secret_verifies_only_hs256_hs384_and_hs512() {
    let server = start_with_key_file("hs256.txt");
    let api = Api::new(&server.address);
    let win = claim(&api, &token("HS256", &valid_claims("김철수"), &hs256())).expect_status(201);
    assert_eq!(win["user"], "김철수");
    let again = claim(&api, &token("HS256", &valid_claims("김철수"), &hs256())).expect_status(200);
    assert_eq!(again["rank"], win["rank"]);
    let wrong = secret(b"another-secret-of-the-same-length-more");
    for algorithm in ["HS256", "HS384", "HS512"] {
        claim(&api, &token(algorithm, &valid_claims("김철수"), &hs256())).expect_status(200);
        claim(&api, &token(algorithm, &valid_claims("u"), &wrong)).expect_problem(401, "user_unknown");
        check_invalid_claims(&api, algorithm, &hs256());
        check_forged_tokens(&api, algorithm, &hs256());
    }
    claim(&api, &token("RS256", &valid_claims("u"), &rsa())).expect_problem(401, "user_unknown");
    assert_eq!(api.get("/v1/campaigns/c").expect_status(200)["won"], 1);
}

#[test]
fn an_rsa_public_key_verifies_only_rs256() {
    let server = start_with_key_file("rsa.pub.pem");
    let api = Api::new(&server.address);
    assert_eq!(claim(&api, &token("RS256", &valid_claims("u"), &rsa())).expect_status(201)["user"], "u");
    // The public key must not be accepted as an HMAC secret, because then everyone could sign tokens.
    let pem = read("rsa.pub.pem");
    for text in [&pem[..], pem.trim_ascii(), &pem[..pem.len() - 1]] {
        let confused = token("HS256", &valid_claims("u"), &secret(text));
        claim(&api, &confused).expect_problem(401, "user_unknown");
    }
    claim(&api, &token("EdDSA", &valid_claims("u"), &ed25519())).expect_problem(401, "user_unknown");
    claim(&api, &token("PS256", &valid_claims("u"), &rsa())).expect_problem(401, "user_unknown");
    check_invalid_claims(&api, "RS256", &rsa());
    check_forged_tokens(&api, "RS256", &rsa());
}

#[test]
fn an_ed25519_public_key_verifies_only_eddsa() {
    let server = start_with_key_file("ed25519.pub.pem");
    let api = Api::new(&server.address);
    assert_eq!(claim(&api, &token("EdDSA", &valid_claims("u"), &ed25519())).expect_status(201)["user"], "u");
    let confused = secret(&read("ed25519.pub.pem"));
    claim(&api, &token("HS256", &valid_claims("u"), &confused)).expect_problem(401, "user_unknown");
    claim(&api, &token("RS256", &valid_claims("u"), &rsa())).expect_problem(401, "user_unknown");
    check_invalid_claims(&api, "EdDSA", &ed25519());
    check_forged_tokens(&api, "EdDSA", &ed25519());
}

/// The first lines of `tokens.txt` say how the tokens were made.
#[test]
fn tokens_of_other_libraries_are_accepted() {
    let text = String::from_utf8(read("tokens.txt")).unwrap();
    let mut servers = HashMap::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let [library, algorithm, file, token] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let server = servers.entry(file).or_insert_with(|| start_with_key_file(file));
        let win = claim(&Api::new(&server.address), token).expect_status(201);
        assert_eq!(win["user"], format!("김철수-{library}-{algorithm}"));
    }
    assert_eq!(servers.len(), 6);
}

/// An RSA key in PKCS#1 format, and a P-256 key as a public key and as a certificate.
#[test]
fn public_keys_can_have_every_format_of_openssl() {
    for (file, algorithm, key) in [
        ("rsa.pkcs1.pem", "RS256", rsa()),
        ("p256.pub.pem", "ES256", p256()),
        ("p256.crt.pem", "ES256", p256()),
    ] {
        let server = start_with_key_file(file);
        let api = Api::new(&server.address);
        assert_eq!(
            claim(&api, &token(algorithm, &valid_claims("u"), &key)).expect_status(201)["user"],
            "u",
            "{file}"
        );
        check_forged_tokens(&api, algorithm, &key);
    }
}

#[test]
fn the_kid_of_a_jwt_selects_the_jwks_key() {
    let server = start_with_key_file("jwks.json");
    let api = Api::new(&server.address);
    claim(&api, &with_kid("rsa-1", "RS256", &rsa())).expect_status(201);
    claim(&api, &with_kid("ed-1", "EdDSA", &ed25519())).expect_status(200);
    // Without a `kid`, the algorithm selects the key.
    claim(&api, &token("RS256", &valid_claims("v"), &rsa())).expect_status(201);
    for bad in [
        with_kid("rsa-2", "RS256", &rsa()),
        with_kid("ed-1", "RS256", &rsa()),
        with_kid("rsa-1", "EdDSA", &ed25519()),
        with_kid("rsa-1", "HS256", &secret(&read("rsa.pub.pem"))),
        with_kid("ed-1", "HS256", &hs256()),
    ] {
        claim(&api, &bad).expect_problem(401, "user_unknown");
    }
    check_invalid_claims(&api, "EdDSA", &ed25519());
    check_forged_tokens(&api, "RS256", &rsa());
}

/// Identity providers publish old keys and encryption keys in the same JWKS.
#[test]
fn jwks_keys_for_other_uses_are_ignored() {
    let folder = tempfile::tempdir().unwrap();
    let mut set: Value = serde_json::from_slice(&read("jwks.json")).unwrap();
    let mut older = set["keys"][1].clone();
    older["kid"] = "ed-0".into();
    // The public key from the example in RFC 8037, appendix A.
    older["x"] = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo".into();
    let mut unused = set["keys"][0].clone();
    unused["use"] = "enc".into();
    unused["alg"] = "RSA-OAEP".into();
    let mut unknown = set["keys"][0].clone();
    unknown["kid"] = "other".into();
    unknown["alg"] = "RSA-OAEP-256".into();
    unknown.as_object_mut().unwrap().remove("use");
    set["keys"].as_array_mut().unwrap().splice(0..0, [unused.clone(), unknown.clone(), older]);
    let file = folder.path().join("jwks.json");
    std::fs::write(&file, set.to_string()).unwrap();
    let server = start_with_key_file(file.to_str().unwrap());
    let api = Api::new(&server.address);
    claim(&api, &token("EdDSA", &valid_claims("u"), &ed25519())).expect_status(201);
    claim(&api, &with_kid("rsa-1", "RS256", &rsa())).expect_status(200);
    std::fs::write(&file, json!({"keys": [unused, unknown]}).to_string()).unwrap();
    let none = run_dibs(&["serve", "--jwt-key", file.to_str().unwrap(), "--print-config"]);
    assert_eq!(none.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&none.stderr).contains("no key that signs tokens"));
}

/// A user must not be able to act for another user.
#[test]
fn a_jwt_overrides_the_user_in_body_path_and_header() {
    let server = start_with_key_file("hs256.txt");
    let api = Api::new(&server.address);
    let flags = json!({"hold_seconds": 600, "service_confirms": false, "service_cancels": false});
    api.post("/v1/campaigns/c/change", &flags).expect_status(200);
    let as_u = format!("Bearer {}", token("HS256", &valid_claims("u"), &hs256()));
    let as_u = [("authorization", &*as_u), ("x-user-id", "v")];
    let win = api.call("POST", "/v1/campaigns/c/claims", &as_u, br#"{"user":"v"}"#).expect_status(201);
    assert_eq!(win["user"], "u");
    assert_eq!(api.call("GET", "/v1/campaigns/c/claims/v", &as_u, b"").expect_status(200)["user"], "u");
    assert_eq!(
        api.call("GET", "/v1/users/v/coupons", &as_u, b"").expect_status(200)["coupons"][0]["user"],
        "u"
    );
    let confirmed = api.call("POST", "/v1/campaigns/c/claims/v/confirm", &as_u, b"").expect_status(200);
    assert_eq!(confirmed["user"], "u");
    assert_eq!(
        api.call("POST", "/v1/campaigns/c/claims/v/cancel", &as_u, b"").expect_status(200)["user"],
        "u"
    );
    // A user's JWT does not permit admin operations. The admin key permits claims for any user.
    api.call("POST", "/v1/campaigns/c/close", &as_u, b"").expect_problem(401, "admin_key_required");
    assert_eq!(api.claim("c", "w").expect_status(201)["user"], "w");
    for scheme in ["Basic dTp1", "Bearer", "bearer", "", "Token x"] {
        let shown = [("authorization", scheme)];
        api.call("POST", "/v1/campaigns/c/claims", &shown, b"").expect_problem(401, "user_unknown");
    }
}

#[test]
fn by_default_the_body_identifies_the_user() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 10})).expect_status(201);
    let as_v = [("x-user-id", "v"), ("authorization", "Bearer x")];
    let win = api.call("POST", "/v1/campaigns/c/claims", &as_v, br#"{"user":"u"}"#).expect_status(201);
    assert_eq!(win["user"], "u");
    for body in ["", "{}", "null", "[]", r#""u""#, r#"{"user":null}"#, r#"{"user":1.5}"#, r#"{"User":"u"}"#] {
        let refused = api.call("POST", "/v1/campaigns/c/claims", &[], body.as_bytes());
        assert_eq!(refused.status, 422, "{body}: {}", refused.text());
    }
}

#[test]
fn the_configured_header_identifies_the_user() {
    let server = Server::start(&["--user-header", "X-User-Id"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "customers_claim": true, "stock": 10})).expect_status(201);
    let claim = |headers: &[(&str, &str)]| api.call("POST", "/v1/campaigns/c/claims", headers, b"");
    assert_eq!(claim(&[("x-user-id", "u")]).expect_status(201)["user"], "u");
    assert_eq!(claim(&[("X-USER-ID", "김철수")]).expect_status(201)["user"], "김철수");
    claim(&[]).expect_problem(401, "user_unknown");
    claim(&[("x-user-id", "")]).expect_problem(422, "invalid_request");
    // Two headers mean that the gateway did not remove the client's own header. Neither can be trusted.
    claim(&[("x-user-id", "u"), ("x-user-id", "v")]).expect_problem(422, "invalid_request");
}

/// The error explains why the file is not a usable key, and does not quote its content.
#[test]
fn unusable_jwt_key_files_are_refused_with_a_reason() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, bytes: &[u8]| {
        let path = folder.path().join(name);
        std::fs::write(&path, bytes).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let pem = String::from_utf8(read("rsa.pub.pem")).unwrap();
    let bare: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
    let secret = "marker-0123456789-0123456789-0123456789";
    let private = format!("{pem}{}", String::from_utf8(read("rsa.pem")).unwrap());
    let octets = |k: &str| json!({"keys": [{"kty": "oct", "k": k}]}).to_string();
    let utf16: Vec<u8> = "\u{feff}{}".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (flag, path, expected) in [
        ("--jwt-key", file("page.html", b"<!DOCTYPE html><title>marker</title>"), "HTML"),
        ("--jwt-key", file("page-with-key", format!("<pre>{pem}</pre>").as_bytes()), "HTML"),
        (
            "--jwt-key",
            file("id_rsa.pub", b"ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQDmarker user@host"),
            "SSH public key",
        ),
        ("--jwt-key", file("bare", bare.as_bytes()), "without its frame"),
        ("--jwt-key", file("key.der", &der("rsa.pub.pem")), "DER"),
        ("--jwt-key", file("empty", b" \n"), "an empty file"),
        ("--jwt-key", file("utf16", &utf16), "not a JWKS"),
        ("--jwt-key", file("secret", secret.as_bytes()), "--jwt-hmac-secret-file"),
        ("--jwt-key", file("no-keys.json", br#"{"keys":[]}"#), "no key"),
        ("--jwt-key", file("other.json", br#"{"marker":"marker"}"#), "not a JWKS"),
        ("--jwt-key", file("broken.json", br#"{"keys":"marker"}"#), "not a JWKS"),
        ("--jwt-key", file("short.json", octets("bWFya2Vy").as_bytes()), "at least 32 bytes"),
        (
            "--jwt-key",
            file("private.json", br#"{"keys":[{"kty":"OKP","crv":"Ed25519","x":"AA","d":"marker"}]}"#),
            "private key",
        ),
        (
            "--jwt-key",
            file("broken.pem", b"-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n"),
            "no RSA",
        ),
        (
            "--jwt-key",
            file("broken.rsa", b"-----BEGIN RSA PUBLIC KEY-----\nAAAA\n-----END RSA PUBLIC KEY-----\n"),
            "no RSA",
        ),
        ("--jwt-key", fixture("rsa.pem"), "is a private key"),
        ("--jwt-key", file("both.pem", private.as_bytes()), "is a private key"),
        ("--jwt-key", "/nowhere/at/all".into(), "cannot read the file of --jwt-key"),
        ("--jwt-hmac-secret-file", file("short", b"marker"), "at least 32 bytes"),
        ("--jwt-hmac-secret-file", fixture("rsa.pub.pem"), "--jwt-key"),
        ("--jwt-hmac-secret-file", fixture("jwks.json"), "--jwt-key"),
        ("--jwt-hmac-secret-file", file("page", b"<html>marker marker marker marker marker</html>"), "HTML"),
        ("--jwt-hmac-secret-file", file("nothing", b""), "an empty file"),
    ] {
        let ended = run_dibs(&["serve", "--print-config", flag, &path]);
        let error = String::from_utf8_lossy(&ended.stderr).into_owned();
        assert_eq!(ended.status.code(), Some(2), "{path}: {error}");
        assert!(error.contains(expected), "{path}: {error}");
        assert!(!error.contains("marker") && !error.contains(&bare[..40]), "{path}: {error}");
    }
}

#[test]
fn a_jwks_can_start_with_a_byte_order_mark() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("jwks.json");
    std::fs::write(&file, [&b"\xef\xbb\xbf"[..], &read("jwks.json")].concat()).unwrap();
    let server = start_with_key_file(file.to_str().unwrap());
    claim(&Api::new(&server.address), &with_kid("rsa-1", "RS256", &rsa())).expect_status(201);
}

/// The secret needs at least 32 bytes, as in `--jwt-hmac-secret-file`.
#[test]
fn a_jwks_can_contain_an_hmac_secret() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("jwks.json");
    let bytes = [7; 32];
    let key = json!({"kty": "oct", "kid": "s", "k": data_encoding::BASE64URL_NOPAD.encode(&bytes)});
    std::fs::write(&file, json!({"keys": [key]}).to_string()).unwrap();
    let server = start_with_key_file(file.to_str().unwrap());
    let api = Api::new(&server.address);
    claim(&api, &with_kid("s", "HS256", &secret(&bytes))).expect_status(201);
    // In a JWKS, `alg` names another algorithm.
    claim(&api, &with_kid("s", "HS512", &secret(&bytes))).expect_problem(401, "user_unknown");
}

#[test]
fn configured_issuer_and_audience_are_required() {
    let server = start_with_args(&[
        "--jwt-user-claim=sub",
        "--jwt-key",
        &fixture("ed25519.pub.pem"),
        "--jwt-issuer",
        "login",
        "--jwt-audience",
        "shop",
    ]);
    let api = Api::new(&server.address);
    let with = |iss: Value, aud: Value| {
        let mut claims = valid_claims("u");
        claims["iss"] = iss;
        claims["aud"] = aud;
        claims.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        claim(&api, &token("EdDSA", &claims, &ed25519()))
    };
    with("login".into(), "shop".into()).expect_status(201);
    with("login".into(), json!(["app", "shop"])).expect_status(200);
    for (iss, aud) in [
        (Value::Null, json!("shop")),
        (json!("other"), json!("shop")),
        (json!(5), json!("shop")),
        (json!("login"), Value::Null),
        (json!("login"), json!("other")),
        (json!("login"), json!([])),
        (json!("login"), json!(["other"])),
    ] {
        with(iss, aud).expect_problem(401, "user_unknown");
    }
    for alone in ["--jwt-issuer", "--jwt-audience"] {
        let ended = run_dibs(&["serve", "--print-config", alone, "x"]);
        assert_eq!(ended.status.code(), Some(2));
        assert!(String::from_utf8_lossy(&ended.stderr).contains("need --jwt-key"));
    }
}

/// RFC 7519, 4.1.3 refuses a token for another audience.
#[test]
fn an_audience_must_be_configured() {
    let mut claims = valid_claims("u");
    claims["aud"] = json!(["shop"]);
    let for_shop = token("HS256", &claims, &hs256());
    let server = start_with_key_file("hs256.txt");
    let refused = claim(&Api::new(&server.address), &for_shop).expect_problem(401, "user_unknown");
    assert!(refused["detail"].as_str().unwrap().contains("--jwt-audience"), "{refused}");
}

/// A rehearsal goes through the same checks as the users of the shop.
#[test]
fn a_rush_identifies_its_users_as_the_server_expects() {
    let header = ["--user-header", "x-user-id"];
    let secret = fixture("hs256.txt");
    let secret = ["--jwt-hmac-secret-file", &*secret];
    let mut cases = vec![
        (header.map(str::to_owned), header.map(str::to_owned)),
        (secret.map(str::to_owned), secret.map(str::to_owned)),
    ];
    for name in ["rsa", "ed25519", "p256"] {
        let file = |ending: &str| fixture(&format!("{name}{ending}"));
        cases.push((["--jwt-key".into(), file(".pub.pem")], ["--jwt-signing-key".into(), file(".pem")]));
    }
    for (server_args, rush_args) in cases {
        let mut flags = Vec::from(server_args.each_ref().map(String::as_str));
        if flags != header {
            flags.push("--jwt-user-claim=sub");
        }
        let server = Server::start(&flags);
        let url = server.url();
        let rush = ["rush", "--url", &url, "--campaign", "c", "--users", "20", "--user-prefix", "김-"];
        let create = ["--create-stock", "5", "--opens-in", "0s"];
        let known = run_dibs(&[&rush[..], &create, &rush_args.each_ref().map(String::as_str)].concat());
        assert!(known.status.success(), "{rush_args:?}: {known:?}");
        let unknown = run_dibs(&rush);
        assert_eq!(unknown.status.code(), Some(1), "{unknown:?}");
        assert!(String::from_utf8_lossy(&unknown.stdout).contains("--user-header"), "{unknown:?}");
    }
}

/// While the new file is not usable, the old keys stay in use.
#[test]
fn a_changed_jwt_key_file_is_reloaded() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("key.pem");
    std::fs::write(&file, read("ed25519.pub.pem")).unwrap();
    let server = start_with_key_file(file.to_str().unwrap());
    let api = Api::new(&server.address);
    let (old, new) =
        (token("EdDSA", &valid_claims("u"), &ed25519()), token("RS256", &valid_claims("v"), &rsa()));
    claim(&api, &old).expect_status(201);
    claim(&api, &new).expect_problem(401, "user_unknown");
    std::fs::write(&file, "<html>bad gateway</html>").unwrap();
    wait_until("the server reports the unusable file", || {
        claim(&api, &old).expect_status(200);
        server.log().contains("the JWT keys were not reloaded").then_some(())
    });
    std::fs::write(&file, read("rsa.pub.pem")).unwrap();
    wait_until("the server accepts the new key", || (claim(&api, &new).status == 201).then_some(()));
    claim(&api, &old).expect_problem(401, "user_unknown");
}
