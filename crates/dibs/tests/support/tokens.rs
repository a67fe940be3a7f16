//! Signs JWTs, and claims with them.

use std::time::{SystemTime, UNIX_EPOCH};

use ring::{hmac, rand::SystemRandom, signature};
use serde_json::{Value, json};

use super::{
    contract::Api,
    http::Response,
    server::{ADMIN_KEY, Server, fixture},
};

/// Claims a coupon of campaign `c` with this JWT.
pub(crate) fn claim(api: &Api<'_>, token: &str) -> Response {
    let authorization = format!("Bearer {token}");
    api.call("POST", "/v1/campaigns/c/claims", &[("authorization", &authorization)], b"")
}

pub(crate) fn start_with_args(args: &[&str]) -> Server {
    let server = Server::start(&[args, &["--admin-key", ADMIN_KEY]].concat());
    Api::new(&server.address)
        .post("/v1/campaigns", &json!({"id": "c", "stock": 1_000, "customers_claim": true}))
        .expect_status(201);
    server
}

pub(crate) fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() as i64
}

/// Returns the claims of a JWT that is valid for an hour.
pub(crate) fn valid_claims(user: &str) -> Value {
    json!({"sub": user, "exp": now() + 3_600, "iat": now(), "iss": "login"})
}

pub(crate) fn read(file: &str) -> Vec<u8> {
    std::fs::read(fixture(file)).unwrap()
}

/// Key for signing JWTs.
pub(crate) enum SigningKey {
    Secret(Vec<u8>),
    Rsa(signature::RsaKeyPair),
    Ed25519(signature::Ed25519KeyPair),
    P256(signature::EcdsaKeyPair),
}

impl SigningKey {
    /// Signs with an algorithm of RFC 7518, section 3.1.
    pub(crate) fn sign(&self, algorithm: &str, message: &[u8]) -> Vec<u8> {
        let random = SystemRandom::new();
        match (self, algorithm) {
            (SigningKey::Secret(s), "HS256") => {
                hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, s), message).as_ref().to_vec()
            }
            (SigningKey::Secret(s), "HS384") => {
                hmac::sign(&hmac::Key::new(hmac::HMAC_SHA384, s), message).as_ref().to_vec()
            }
            (SigningKey::Secret(s), "HS512") => {
                hmac::sign(&hmac::Key::new(hmac::HMAC_SHA512, s), message).as_ref().to_vec()
            }
            (SigningKey::Rsa(key), _) => {
                let padding: &dyn signature::RsaEncoding = match algorithm {
                    "RS256" => &signature::RSA_PKCS1_SHA256,
                    "RS512" => &signature::RSA_PKCS1_SHA512,
                    "PS256" => &signature::RSA_PSS_SHA256,
                    other => panic!("{other}"),
                };
                let mut signed = vec![0; key.public().modulus_len()];
                key.sign(padding, &random, message, &mut signed).unwrap();
                signed
            }
            (SigningKey::Ed25519(key), "EdDSA") => key.sign(message).as_ref().to_vec(),
            (SigningKey::P256(key), "ES256") => key.sign(&random, message).unwrap().as_ref().to_vec(),
            (_, other) => panic!("{other}"),
        }
    }
}

/// Returns the DER content of a PEM file.
pub(crate) fn der(file: &str) -> Vec<u8> {
    let text = String::from_utf8(read(file)).unwrap();
    let base64: String = text.lines().filter(|line| !line.starts_with("-----")).collect();
    data_encoding::BASE64.decode(base64.as_bytes()).unwrap()
}

pub(crate) fn rsa() -> SigningKey {
    SigningKey::Rsa(signature::RsaKeyPair::from_pkcs8(&der("rsa.pem")).unwrap())
}

pub(crate) fn ed25519() -> SigningKey {
    SigningKey::Ed25519(signature::Ed25519KeyPair::from_pkcs8_maybe_unchecked(&der("ed25519.pem")).unwrap())
}

pub(crate) fn hs256() -> SigningKey {
    secret(read("hs256.txt").trim_ascii())
}

pub(crate) fn secret(bytes: &[u8]) -> SigningKey {
    SigningKey::Secret(bytes.to_vec())
}

pub(crate) fn signed(header: &Value, claims: &dyn ToString, key: &SigningKey) -> String {
    let part = |json: &dyn ToString| data_encoding::BASE64URL_NOPAD.encode(json.to_string().as_bytes());
    let message = format!("{}.{}", part(header), part(claims));
    let signature = key.sign(header["alg"].as_str().unwrap(), message.as_bytes());
    format!("{message}.{}", data_encoding::BASE64URL_NOPAD.encode(&signature))
}

pub(crate) fn token(algorithm: &str, claims: &Value, key: &SigningKey) -> String {
    signed(&json!({"typ": "JWT", "alg": algorithm}), claims, key)
}
