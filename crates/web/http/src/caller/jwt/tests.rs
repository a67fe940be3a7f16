use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::{Algorithm, DecodingKey, get_current_timestamp};
use ring::{
    hmac,
    rand::SystemRandom,
    signature::{self, Ed25519KeyPair, KeyPair},
};
use serde_json::{Value, json};

use super::*;

/// 2100-01-01, in seconds since the epoch.
const LATER: u64 = 4_102_444_800;
const SECRET: [u8; 32] = [7; 32];

fn base64(bytes: impl AsRef<[u8]>) -> String {
    BASE64URL_NOPAD.encode(bytes.as_ref())
}

fn ed25519() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[5; 32]).unwrap()
}

fn token(header: &Value, claims: &Value, sign: impl Fn(&[u8]) -> Vec<u8>) -> String {
    let message = format!("{}.{}", base64(header.to_string()), base64(claims.to_string()));
    format!("{message}.{}", base64(sign(message.as_bytes())))
}

fn hmac_token(header: &Value, claims: &Value) -> String {
    token(header, claims, |m| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &SECRET), m).as_ref().to_vec())
}

fn trusted(keys: Vec<Key>) -> Trusted {
    Trusted::new(keys, None, None)
}

fn strict(issuer: &str, audience: &str) -> Trusted {
    Trusted::new(key_file::secret(&SECRET).unwrap(), Some(issuer), Some(audience))
}

fn secret() -> Trusted {
    trusted(key_file::secret(&SECRET).unwrap())
}

fn jwks(keys: &Value) -> anyhow::Result<Trusted> {
    Ok(trusted(key_file::public(json!({"keys": keys}).to_string().as_bytes())?))
}

fn valid() -> Value {
    json!({"sub": "kim", "exp": LATER})
}

impl Trusted {
    /// Returns the user of a token.
    fn user(&self, token: &str) -> Result<String, &'static str> {
        self.subject(token).map_err(|refusal| refusal.detail)
    }
}

/// Returns the user of a token with `change` in its claims. The response must be the same if the library
/// cannot read the header.
fn judge(trusted: &Trusted, change: &Value) -> Result<String, &'static str> {
    let [usual, unusual] = judge_with_both_headers(trusted, change);
    assert_eq!(usual, unusual, "{change}");
    usual
}

fn judge_with_both_headers(trusted: &Trusted, change: &Value) -> [Result<String, &'static str>; 2] {
    let mut claims = valid();
    claims.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
    [json!({"alg": "HS256"}), json!({"alg": "HS256", "typ": 5})]
        .map(|header| trusted.user(&hmac_token(&header, &claims)))
}

fn accepts(trusted: &Trusted, change: &Value) -> bool {
    judge(trusted, change).is_ok()
}

#[test]
fn a_token_with_critical_extensions_is_refused() {
    for crit in [json!(["b64"]), json!([]), json!(null), json!("exp")] {
        let refused = secret().user(&hmac_token(&json!({"alg": "HS256", "crit": crit}), &valid()));
        assert!(refused.unwrap_err().contains("crit"));
    }
    assert_eq!(secret().user(&hmac_token(&json!({"alg": "HS256", "x": {}}), &valid())), Ok("kim".into()));
}

#[test]
fn a_refresh_token_is_no_login() {
    for name in ["type", "typ", "token_type", "token_use", "tokenType", "TOKEN_TYPE", "Type"] {
        for kind in ["refresh", "Refresh", "REFRESH", "REFRESH_TOKEN", "RefreshToken"] {
            assert!(judge(&secret(), &json!({ name: kind })).unwrap_err().contains("access token"), "{name}");
        }
        assert!(accepts(&secret(), &json!({ name: "access" })) && accepts(&secret(), &json!({ name: 7 })));
    }
    assert!(secret().user(&hmac_token(&json!({"alg": "HS256", "typ": "Refresh"}), &valid())).is_err());
}

#[test]
fn a_token_that_reports_a_logout_is_no_login() {
    let accepts = |typ| secret().user(&hmac_token(&json!({"alg": "HS256", "typ": typ}), &valid())).is_ok();
    assert_eq!(
        ["JWT", "at+jwt", "logout+jwt", "application/secevent+JWT"].map(accepts),
        [true, true, false, false]
    );
}

#[test]
fn a_key_for_other_operations_verifies_no_token() {
    let x = base64(ed25519().public_key());
    let is_used = |name| jwks(&json!([{"kty": "OKP", "crv": "Ed25519", "x": x, "key_ops": [name]}])).is_ok();
    assert_eq!(["verify", "encrypt"].map(is_used), [true, false]);
}

#[test]
fn ed25519_has_two_names() {
    let pair = ed25519();
    let x = base64(pair.public_key());
    for key_name in [json!("EdDSA"), json!("Ed25519"), json!(null)] {
        let keys = jwks(&json!([{"kty": "OKP", "crv": "Ed25519", "x": x, "alg": key_name}])).unwrap();
        for name in ["EdDSA", "Ed25519"] {
            let signed = token(&json!({"alg": name}), &valid(), |m| pair.sign(m).as_ref().to_vec());
            assert_eq!(keys.user(&signed), Ok("kim".into()), "{key_name} {name}");
        }
    }
}

#[test]
fn odd_keys_of_a_jwks_do_not_disturb_the_others() {
    let good = json!({"kty": "OKP", "crv": "Ed25519", "x": base64(ed25519().public_key())});
    let odd = [
        json!({"kty": "AKP", "alg": "ML-DSA-44", "pub": "AA"}),
        json!({"kty": "oct", "k": base64("short")}),
        json!({"kty": "OKP", "crv": "Ed25519", "x": "AA", "d": "AA"}),
        json!({"kty": "OKP", "crv": "Ed25519", "x": "no base64"}),
        json!({"kty": "EC", "crv": "secp256k1", "x": "AA", "y": "AA"}),
        json!({"kty": "EC", "crv": "P-256", "x": "AA", "y": "AA"}),
        json!({"kty": "RSA", "n": base64([255; 128]), "e": "AQAB"}),
        json!({"kty": "RSA", "alg": "ES256", "n": base64([255; 256]), "e": "AQAB"}),
        json!({"kty": "RSA", "kid": 5, "n": base64([255; 256]), "e": "AQAB"}),
        json!({"kty": 5}),
        json!({}),
        json!("text"),
        json!(null),
    ];
    for odd in odd {
        assert_eq!(jwks(&json!([odd, good])).unwrap().keys.len(), 1, "{odd}");
        let alone = format!("{:#}", jwks(&json!([odd])).err().unwrap());
        assert!(alone.starts_with("the JWKS has no key that signs tokens: key 1 of the JWKS: "), "{alone}");
    }
}

#[test]
fn keys_on_both_curves_verify_their_tokens() {
    let random = SystemRandom::new();
    for (curve, name, algorithm) in [
        ("P-256", "ES256", &signature::ECDSA_P256_SHA256_FIXED_SIGNING),
        ("P-384", "ES384", &signature::ECDSA_P384_SHA384_FIXED_SIGNING),
    ] {
        let pkcs8 = signature::EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        let pair = signature::EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.as_ref(), &random).unwrap();
        let (x, y) = pair.public_key().as_ref()[1..].split_at(pair.public_key().as_ref().len() / 2);
        let keys = jwks(&json!([{"kty": "EC", "crv": curve, "x": base64(x), "y": base64(y)}])).unwrap();
        let signed =
            token(&json!({"alg": name}), &valid(), |m| pair.sign(&random, m).unwrap().as_ref().to_vec());
        assert_eq!(keys.user(&signed), Ok("kim".into()), "{name}");
    }
}

#[test]
fn rsa_keys_verify_the_algorithm_that_is_named_with_them() {
    let pem = include_str!("../../../../../dibs/tests/data/rsa.pem");
    let text: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
    let der = data_encoding::BASE64.decode(text.as_bytes()).unwrap();
    let pair = signature::RsaKeyPair::from_pkcs8(&der).unwrap();
    let public = signature::RsaPublicKeyComponents::<Vec<u8>>::from(pair.public());
    // Some libraries write a zero before the modulus.
    let n = base64([&[0][..], &public.n].concat());
    let names: [(&str, &dyn signature::RsaEncoding); 6] = [
        ("RS256", &signature::RSA_PKCS1_SHA256),
        ("RS384", &signature::RSA_PKCS1_SHA384),
        ("RS512", &signature::RSA_PKCS1_SHA512),
        ("PS256", &signature::RSA_PSS_SHA256),
        ("PS384", &signature::RSA_PSS_SHA384),
        ("PS512", &signature::RSA_PSS_SHA512),
    ];
    for (name, encoding) in names {
        let keys = jwks(&json!([{"kty": "RSA", "alg": name, "n": n, "e": base64(&public.e)}])).unwrap();
        let signed = token(&json!({"alg": name}), &valid(), |message| {
            let mut signature = vec![0; pair.public().modulus_len()];
            pair.sign(encoding, &SystemRandom::new(), message, &mut signature).unwrap();
            signature
        });
        assert_eq!(keys.user(&signed), Ok("kim".into()), "{name}");
        let other = jwks(&json!([{"kty": "RSA", "alg": "RS257", "n": n, "e": "AQAB"}]));
        assert!(other.is_err());
    }
}

#[test]
fn times_have_a_leeway_of_one_minute() {
    // The library reads the clock itself. A round counts only if it ends in the second in which it began.
    let judged = loop {
        let now = get_current_timestamp();
        let judged = [
            (json!({"exp": now - 60}), true),
            (json!({"exp": now - 61}), false),
            (json!({"exp": (now - 60) as f64 + 0.25}), true),
            (json!({"exp": -1}), false),
            (json!({"exp": 1e300}), false),
            (json!({"exp": null}), false),
            (json!({"exp": u64::MAX}), true),
            (json!({"nbf": now + 60}), true),
            (json!({"nbf": now + 61}), false),
            (json!({"nbf": "now"}), false),
            (json!({"nbf": null}), false),
        ]
        .map(|(claims, accepted)| (judge_with_both_headers(&secret(), &claims), claims, accepted));
        if get_current_timestamp() == now {
            break judged;
        }
    };
    for (users, claims, accepted) in judged {
        assert_eq!(users.map(|user| user.is_ok()), [accepted; 2], "{claims}");
    }
}

#[test]
fn a_configured_issuer_and_audience_may_be_in_a_list() {
    let strict = strict("login", "shop");
    for (claims, accepted) in [
        (json!({"iss": "login", "aud": "shop"}), true),
        (json!({"iss": ["login"], "aud": ["app", "sh\u{6f}p"]}), true),
        (json!({"iss": [5, "login"], "aud": ["shop", null]}), true),
        (json!({"iss": "login"}), false),
        (json!({"aud": "shop"}), false),
        (json!({"iss": "login", "aud": [["shop"]]}), false),
        (json!({"iss": "login", "aud": {"shop": "shop"}}), false),
        (json!({"iss": "Login", "aud": "shop"}), false),
    ] {
        assert_eq!(accepts(&strict, &claims), accepted, "{claims}");
    }
    assert!(accepts(&secret(), &json!({"iss": "login"})));
    assert!(!accepts(&secret(), &json!({"aud": "shop"})));
}

/// Google, for example, gives an audience to each app of a shop, and writes its own name in two ways.
#[test]
fn one_of_several_issuers_and_audiences_is_enough() {
    let several = strict("login, https://login", "web,app,");
    for (claims, accepted) in [
        (json!({"iss": "login", "aud": "web"}), true),
        (json!({"iss": "https://login", "aud": ["tv", "app"]}), true),
        (json!({"iss": "login", "aud": "tv"}), false),
        (json!({"iss": "login", "aud": ""}), false),
        (json!({"iss": "log", "aud": "app"}), false),
        (json!({"iss": "login, https://login", "aud": "web,app,"}), true),
    ] {
        assert_eq!(accepts(&several, &claims), accepted, "{claims}");
    }
}

#[test]
fn claims_with_escapes_are_read() {
    let claims = format!(r#"{{"s\u0075b":"k\u0069m","\u0065xp":{LATER},"other":[{{}},1.5,-3,true]}}"#);
    let message = format!("{}.{}", base64(r#"{"alg":"HS\u003256"}"#), base64(claims));
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &SECRET), message.as_bytes());
    assert_eq!(secret().user(&format!("{message}.{}", base64(signature))), Ok("kim".into()));
}

#[test]
fn arrays_and_repeated_claims_are_refused() {
    for (header, claims) in [
        (r#"["HS256"]"#, r#"{"sub":"kim","exp":4102444800}"#),
        (r#"{"alg":"HS256"}"#, r#"[4102444800,0,"kim",null,null]"#),
        (r#"{"alg":"HS256"}"#, r#"{"sub":"kim","exp":1,"exp":4102444800}"#),
        (r#"{"alg":"HS256"}"#, r#"["kim",4102444800]"#),
        (r#"{"alg":"HS256"}"#, r#"{"sub":"kim","exp":4102444800,"sub":"lee"}"#),
        (r#"{"alg":"HS256"}"#, r#"{"sub":"kim","exp":4102444800} "#.trim_end_matches("} ")),
    ] {
        let message = format!("{}.{}", base64(header), base64(claims));
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &SECRET), message.as_bytes());
        let refused = secret().user(&format!("{message}.{}", base64(signature)));
        assert!(refused.unwrap_err().ends_with("malformed"), "{header} {claims}");
    }
}

#[test]
fn a_pem_file_with_two_keys_is_refused() {
    let pem = include_str!("../../../../../dibs/tests/data/rsa.pub.pem");
    assert_eq!(key_file::public(format!("a comment: é\r\n{pem}\n\n").as_bytes()).unwrap().len(), 1);
    let error = key_file::public(format!("{pem}{pem}").as_bytes()).err().unwrap();
    assert!(format!("{error:#}").contains("several keys"));
}

#[test]
fn a_pasted_pem_key_may_have_any_white_space() {
    let pem = include_str!("../../../../../dibs/tests/data/rsa.pub.pem");
    for line_end in ["\r\n", "\r", "\n\n", "\r\n\r\n", " ", "", "\n    ", " \t\n"] {
        let keys = key_file::public(pem.replace('\n', line_end).as_bytes());
        assert_eq!(keys.unwrap().len(), 1, "{line_end:?}");
    }
}

#[test]
fn a_byte_order_mark_is_no_part_of_a_secret() {
    let text = "0123456789-0123456789-0123456789";
    let marked = format!("\u{feff}{text}");
    let keys = trusted(key_file::secret(format!("{marked}\r\n").as_bytes()).unwrap());
    for (secret, is_valid) in [(text, true), (&marked, false)] {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let signed = token(&json!({"alg": "HS256"}), &valid(), |m| hmac::sign(&key, m).as_ref().to_vec());
        assert_eq!(keys.user(&signed).is_ok(), is_valid, "{secret:?}");
    }
}

#[test]
fn unused_members_of_a_header_may_have_any_value() {
    for (name, value) in [("typ", json!(5)), ("x5c", json!("AA")), ("jwk", json!([])), ("b64", json!(false))]
    {
        let header = json!({"alg": "HS256", name: value});
        assert_eq!(secret().user(&hmac_token(&header, &valid())), Ok("kim".into()), "{header}");
        let forged = token(&header, &valid(), |_| vec![0; 32]);
        assert_eq!(secret().user(&forged), Err("the JWT's signature is not valid"), "{header}");
    }
}

#[test]
fn unused_members_of_a_jwk_may_have_any_value() {
    let keys = jwks(&json!([{"kty": "oct", "k": base64(SECRET), "x5c": "AA", "key_ops": "verify"}])).unwrap();
    assert!(accepts(&keys, &json!({})));
}

#[test]
fn a_jwk_may_have_padding_and_the_other_alphabet() {
    let secret = [0xfb; 34];
    let keys = jwks(&json!([{"kty": "oct", "k": data_encoding::BASE64.encode(&secret)}])).unwrap();
    let key = hmac::Key::new(hmac::HMAC_SHA256, &secret);
    let signed =
        token(&json!({"alg": "HS256"}), &valid(), |message| hmac::sign(&key, message).as_ref().to_vec());
    assert_eq!(keys.user(&signed), Ok("kim".into()));
}

#[test]
fn an_unusable_jwk_is_refused_with_the_reason() {
    let half = base64([1; 32]);
    for (jwk, reason) in [
        (json!({"kty": "RSA", "e": "AQAB"}), "it has no n"),
        (json!({"kty": "RSA", "n": "AA", "e": 3}), "its e is not text"),
        (json!({"kty": "EC", "crv": "P-256", "x": half, "y": "?!"}), "its y is not base64url"),
        (json!({"kty": "EC", "crv": "P-521", "x": half, "y": half}), "its kind or curve is unknown"),
        (json!({"kty": "OKP", "crv": "P-256", "x": half}), "its kind or curve is unknown"),
        (json!({"kty": "EC", "crv": "P-256", "alg": "ES384", "x": half, "y": half}), "does not fit its kind"),
        (json!({"kty": "OKP", "crv": "Ed25519", "alg": "HS256", "x": half}), "does not fit its kind"),
    ] {
        let error = format!("{:#}", jwks(&json!([jwk])).err().unwrap());
        assert!(error.ends_with(reason), "{jwk}: {error}");
    }
}

#[test]
fn a_refusal_names_the_claim() {
    let strict = strict("login", "shop");
    for (name, value, reason) in [
        ("exp", json!(1), "the JWT has expired"),
        ("exp", json!("tomorrow"), "the JWT has no exp, or it is not a number"),
        ("exp", json!([LATER]), "the JWT has no exp, or it is not a number"),
        ("nbf", json!(LATER), "the JWT is not valid yet"),
        ("nbf", json!({"at": 1}), "the JWT's nbf is not a number"),
        ("exp", json!(1_700_000_000_000_u64), "the JWT has expired"),
        ("iss", json!("other"), "the JWT is from another issuer (iss)"),
        ("iss", json!(null), "the JWT is from another issuer (iss)"),
        ("aud", json!(["other"]), "the JWT is for another audience (aud)"),
        ("aud", json!(5), "the JWT is for another audience (aud)"),
        ("sub", json!(["kim"]), "the JWT has no sub, or it is neither text nor a whole number"),
    ] {
        let mut claims = json!({"iss": "login", "aud": "shop"});
        claims[name] = value;
        assert_eq!(judge(&strict, &claims), Err(reason), "{claims}");
    }
}

#[test]
fn a_whole_number_is_the_user_with_its_digits() {
    for number in [json!(4711), json!(i64::MAX), json!(i64::MIN)] {
        assert_eq!(judge(&secret(), &json!({"sub": number})), Ok(number.to_string()));
    }
    for other in [json!(4711.0), json!(1e30), json!(true)] {
        assert!(!accepts(&secret(), &json!({"sub": other})), "{other}");
    }
}

#[test]
fn a_configured_claim_replaces_sub() {
    let claims = json!({"memberId": 7, "member": {"id": "lee"}, "https://shop.example/id": "park"});
    for (name, user) in [
        ("memberId", Some("7")),
        ("member.id", Some("lee")),
        ("https://shop.example/id", Some("park")),
        ("member", None),
        ("userId", None),
    ] {
        let trusted = Trusted { user_claim: Some(name.into()), ..secret() };
        assert_eq!(judge(&trusted, &claims).ok().as_deref(), user, "{name}");
    }
}

#[test]
fn a_secret_in_base64_is_decoded_as_leniently_as_in_java() {
    let verifies = |file: &str, secret: &[u8]| {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
        let signed = token(&json!({"alg": "HS256"}), &valid(), |m| hmac::sign(&key, m).as_ref().to_vec());
        trusted(key_file::base64_secret(file.as_bytes()).unwrap()).user(&signed).is_ok()
    };
    let ones = "/".repeat(42);
    for file in [format!("{ones}8=\n"), format!("{ones}\r\n8"), format!("{ones}/"), "_".repeat(43)] {
        assert!(verifies(&file, &[255; 32]) && !verifies(&file, file.trim().as_bytes()), "{file}");
    }
    assert!(verifies(&"/".repeat(45), &[255; 33]));
    let pem = data_encoding::BASE64.encode(include_bytes!("../../../../../dibs/tests/data/rsa.pub.pem"));
    for (file, reason) in [("!".repeat(44), "not base64"), (ones, "at least 32 bytes"), (pem, "PEM")] {
        assert!(
            key_file::base64_secret(file.as_bytes()).err().unwrap().to_string().contains(reason),
            "{file}"
        );
    }
}

/// The choice of the key prevents this too. The provider is the second barrier.
#[test]
fn the_provider_never_takes_a_public_key_for_a_secret() {
    provider::install();
    let signature = base64(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &SECRET), b"message"));
    let verify = |key| jsonwebtoken::crypto::verify(&signature, b"message", &key, Algorithm::HS256).ok();
    assert_eq!(verify(DecodingKey::from_secret(&SECRET).unwrap()), Some(true));
    assert_eq!(verify(DecodingKey::from_ed_der(&SECRET)), None);
}

#[test]
fn the_signature_of_an_accepted_token_is_not_checked_again() {
    let (mut trusted, header) = (secret(), json!({"alg": "HS256"}));
    let shown = hmac_token(&header, &valid());
    let in_leeway = hmac_token(&header, &json!({"sub": "lee", "exp": get_current_timestamp() - 1}));
    let forged = format!("{}.{}", shown.rsplit_once('.').unwrap().0, base64([0; 32]));
    assert!(trusted.user(&shown).is_ok() && trusted.user(&in_leeway).is_ok());
    assert_eq!([(); 2].map(|()| trusted.user(&forged).is_ok()), [false; 2]);
    trusted.keys.clear();
    assert_eq!(trusted.user(&shown).as_deref(), Ok("kim"));
    assert!(trusted.user(&in_leeway).is_err());
}
