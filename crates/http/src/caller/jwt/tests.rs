use data_encoding::BASE64URL_NOPAD;
use ring::{
    hmac,
    rand::SystemRandom,
    signature::{self, Ed25519KeyPair, KeyPair},
};
use serde_json::{Value, json};

use super::*;

const NOW: u64 = 1_800_000_000;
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
    Trusted { keys, issuer: None, audience: None }
}

fn secret() -> Trusted {
    trusted(keys::secret(&SECRET).unwrap())
}

fn jwks(keys: &Value) -> anyhow::Result<Trusted> {
    Ok(trusted(keys::public(json!({"keys": keys}).to_string().as_bytes())?))
}

fn valid() -> Value {
    json!({"sub": "kim", "exp": NOW + 60})
}

impl Trusted {
    /// Returns the user of a token, whatever its audience.
    fn user(&self, token: &str, now: u64) -> Result<String, &'static str> {
        self.subject(token, now, |_| Ok(()))
    }
}

/// Whether a token with `change` in its claims is accepted.
fn accepts(trusted: &Trusted, change: &Value) -> bool {
    let mut claims = valid();
    claims.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
    trusted.user(&hmac_token(&json!({"alg": "HS256"}), &claims), NOW).is_ok()
}

#[test]
fn a_token_with_critical_extensions_is_refused() {
    for crit in [json!(["b64"]), json!([]), json!(null), json!("exp")] {
        let refused = secret().user(&hmac_token(&json!({"alg": "HS256", "crit": crit}), &valid()), NOW);
        assert!(refused.unwrap_err().contains("crit"));
    }
    assert_eq!(
        secret().user(&hmac_token(&json!({"alg": "HS256", "x": {}}), &valid()), NOW),
        Ok("kim".into())
    );
}

#[test]
fn ed25519_has_two_names() {
    let pair = ed25519();
    let x = base64(pair.public_key());
    for key_name in [json!("EdDSA"), json!("Ed25519"), json!(null)] {
        let keys = jwks(&json!([{"kty": "OKP", "crv": "Ed25519", "x": x, "alg": key_name}])).unwrap();
        for name in ["EdDSA", "Ed25519"] {
            let signed = token(&json!({"alg": name}), &valid(), |m| pair.sign(m).as_ref().to_vec());
            assert_eq!(keys.user(&signed, NOW), Ok("kim".into()), "{key_name} {name}");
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
        assert_eq!(keys.user(&signed, NOW), Ok("kim".into()), "{name}");
    }
}

#[test]
fn rsa_keys_verify_the_algorithm_that_is_named_with_them() {
    let pem = include_str!("../../../../dibs/tests/data/rsa.pem");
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
        assert_eq!(keys.user(&signed, NOW), Ok("kim".into()), "{name}");
        let other = jwks(&json!([{"kty": "RSA", "alg": "RS257", "n": n, "e": "AQAB"}]));
        assert!(other.is_err());
    }
}

#[test]
fn times_have_a_leeway_of_one_minute() {
    for (claims, accepted) in [
        (json!({"exp": NOW - 60}), true),
        (json!({"exp": NOW - 61}), false),
        (json!({"exp": (NOW - 60) as f64 + 0.25}), true),
        (json!({"exp": -1}), false),
        (json!({"exp": 1e300}), false),
        (json!({"exp": null}), false),
        (json!({"exp": u64::MAX}), true),
        (json!({"nbf": NOW + 60}), true),
        (json!({"nbf": NOW + 61}), false),
        (json!({"nbf": "now"}), false),
        (json!({"nbf": null}), false),
    ] {
        assert_eq!(accepts(&secret(), &claims), accepted, "{claims}");
    }
}

#[test]
fn a_configured_issuer_and_audience_may_be_in_a_list() {
    let strict = Trusted { issuer: Some("login".into()), audience: Some("shop".into()), ..secret() };
    for (claims, accepted) in [
        (json!({"iss": "login", "aud": "shop"}), true),
        (json!({"iss": ["login"], "aud": ["app", "sh\u{6f}p"]}), true),
        (json!({"iss": "login"}), false),
        (json!({"aud": "shop"}), false),
        (json!({"iss": "login", "aud": [["shop"]]}), false),
        (json!({"iss": "login", "aud": {"shop": "shop"}}), false),
        (json!({"iss": "Login", "aud": "shop"}), false),
    ] {
        assert_eq!(accepts(&strict, &claims), accepted, "{claims}");
        assert!(accepts(&secret(), &claims), "{claims}");
    }
}

/// Google, for example, gives an audience to each app of a shop, and writes its own name in two ways.
#[test]
fn one_of_several_issuers_and_audiences_is_enough() {
    let several = Trusted {
        issuer: Some("login, https://login".into()),
        audience: Some("web,app,".into()),
        ..secret()
    };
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
    let claims = format!(r#"{{"s\u0075b":"k\u0069m","\u0065xp":{NOW},"other":[{{}},1.5,-3,true]}}"#);
    let message = format!("{}.{}", base64(r#"{"alg":"HS\u003256"}"#), base64(claims));
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &SECRET), message.as_bytes());
    assert_eq!(secret().user(&format!("{message}.{}", base64(signature)), NOW), Ok("kim".into()));
}

#[test]
fn arrays_and_repeated_claims_are_refused() {
    for (header, claims) in [
        (r#"["HS256"]"#, r#"{"sub":"kim","exp":1800000000}"#),
        (r#"{"alg":"HS256"}"#, r#"["kim",1800000000]"#),
        (r#"{"alg":"HS256"}"#, r#"{"sub":"kim","exp":1800000000,"sub":"lee"}"#),
        (r#"{"alg":"HS256"}"#, r#"{"sub":"kim","exp":1800000000} "#.trim_end_matches("} ")),
    ] {
        let message = format!("{}.{}", base64(header), base64(claims));
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &SECRET), message.as_bytes());
        let refused = secret().user(&format!("{message}.{}", base64(signature)), NOW);
        assert!(refused.unwrap_err().ends_with("malformed"), "{header} {claims}");
    }
}

#[test]
fn a_pem_file_with_two_keys_is_refused() {
    let pem = include_str!("../../../../dibs/tests/data/rsa.pub.pem");
    assert_eq!(keys::public(format!("a comment: é\r\n{pem}\n\n").as_bytes()).unwrap().len(), 1);
    let error = keys::public(format!("{pem}{pem}").as_bytes()).err().unwrap();
    assert!(format!("{error:#}").contains("several keys"));
}
