//! How the users of the load identify themselves: as the users of the shop do.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Args;
use data_encoding::{BASE64, BASE64URL_NOPAD};
use hyper::header::HeaderName;
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair,
    RSA_PKCS1_SHA256, RsaKeyPair,
};
use serde_json::json;

use crate::terms::Keys;

/// How long the tokens are valid. No load test takes longer.
const TOKEN_LIFETIME: Duration = Duration::from_secs(24 * 3_600);

/// Arguments that say how users identify themselves. They correspond to those of `dibs serve`.
#[derive(Clone, Debug, Default, Args)]
pub struct IdentityArgs {
    /// Send the API key with each claim, as your backend does [default: with --admin-key, unless another
    /// option identifies the users]
    #[arg(
        long,
        requires = "admin_key",
        conflicts_with_all = ["user_header", "jwt_signing_key", "jwt_hmac_secret_file", "public_url"]
    )]
    pub backend_only: bool,

    /// Send the user ID in this HTTP header, as your reverse proxy does. For servers with --user-header
    #[arg(long, value_name = "NAME", conflicts_with_all = ["jwt_signing_key", "jwt_hmac_secret_file"])]
    pub user_header: Option<String>,

    /// Sign a JWT for each user with the private key in this file (PKCS #8 in PEM: RSA, Ed25519, P-256 or
    /// P-384). For servers with --jwt-key
    #[arg(long, value_name = "FILE", conflicts_with = "jwt_hmac_secret_file")]
    pub jwt_signing_key: Option<PathBuf>,

    /// Sign a JWT for each user with the secret in this file. For servers with --jwt-hmac-secret-file
    #[arg(long, value_name = "FILE")]
    pub jwt_hmac_secret_file: Option<PathBuf>,

    /// Issuer (iss) of the JWTs
    #[arg(long, value_name = "TEXT")]
    pub jwt_issuer: Option<String>,

    /// Audience (aud) of the JWTs
    #[arg(long, value_name = "TEXT")]
    pub jwt_audience: Option<String>,
}

/// How a request names its user beside the body.
#[derive(Clone, Debug)]
pub(crate) enum Identity {
    /// Not at all. This header line has the API key of a backend, which may claim for any user.
    Backend(String),
    /// In a header.
    Header(HeaderName),
    /// With a JWT.
    Jwt(Arc<TokenSigner>),
}

impl Identity {
    /// `None` if only the body names the user.
    pub(crate) fn new(args: &IdentityArgs) -> Result<Option<Identity>, String> {
        let key = match (&args.jwt_signing_key, &args.jwt_hmac_secret_file) {
            (Some(file), _) => {
                SigningKey::private(file).map_err(|why| format!("--jwt-signing-key: {why}"))?
            }
            (_, Some(file)) => {
                SigningKey::secret(file).map_err(|why| format!("--jwt-hmac-secret-file: {why}"))?
            }
            (None, None) if args.jwt_issuer.is_some() || args.jwt_audience.is_some() => {
                return Err(
                    "--jwt-issuer and --jwt-audience need --jwt-signing-key or --jwt-hmac-secret-file".into(),
                );
            }
            (None, None) => {
                let header = args.user_header.as_ref().map(|name| {
                    let header = name.parse().map(Identity::Header);
                    header.map_err(|_| format!("--user-header {name:?} is not the name of a header"))
                });
                return header.transpose();
            }
        };
        Ok(Some(Identity::Jwt(Arc::new(TokenSigner::new(key, args)))))
    }

    /// The header line that names the user. User ids have no control characters. Only a JWT has the facts.
    pub(crate) fn header(&self, user: &str, facts: &Keys) -> String {
        match self {
            Identity::Backend(authorization) => authorization.clone(),
            Identity::Header(name) => format!("{name}: {user}\r\n"),
            Identity::Jwt(signer) => format!("authorization: Bearer {}\r\n", signer.token(user, facts)),
        }
    }
}

/// Makes the JWTs.
pub(crate) struct TokenSigner {
    key: SigningKey,
    /// The encoded header.
    header: String,
    /// All claims except `sub`.
    claims: serde_json::Value,
    random: SystemRandom,
}

impl std::fmt::Debug for TokenSigner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TokenSigner({})", self.key.algorithm())
    }
}

impl TokenSigner {
    fn new(key: SigningKey, args: &IdentityArgs) -> TokenSigner {
        let expires = SystemTime::now() + TOKEN_LIFETIME;
        let mut claims = json!({"exp": expires.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()});
        for (name, value) in [("iss", &args.jwt_issuer), ("aud", &args.jwt_audience)] {
            if let Some(value) = value {
                claims[name] = value.as_str().into();
            }
        }
        let header = json!({"typ": "JWT", "alg": key.algorithm()}).to_string();
        TokenSigner {
            key,
            header: BASE64URL_NOPAD.encode(header.as_bytes()),
            claims,
            random: SystemRandom::new(),
        }
    }

    fn token(&self, user: &str, facts: &Keys) -> String {
        let mut claims = self.claims.clone();
        for (name, value) in facts {
            claims[name] = value.as_str().into();
        }
        claims["sub"] = user.into();
        let mut token = format!("{}.{}", self.header, BASE64URL_NOPAD.encode(claims.to_string().as_bytes()));
        let signature = self.key.sign(&self.random, token.as_bytes());
        token.push('.');
        BASE64URL_NOPAD.encode_append(&signature, &mut token);
        token
    }
}

/// A key that signs tokens.
enum SigningKey {
    Secret(hmac::Key),
    Rsa(RsaKeyPair),
    Ed25519(Ed25519KeyPair),
    P256(EcdsaKeyPair),
    P384(EcdsaKeyPair),
}

impl SigningKey {
    /// Reads a secret as the server does: without white space at both ends.
    fn secret(file: &Path) -> Result<SigningKey, String> {
        let bytes = read(file)?;
        let secret = std::str::from_utf8(&bytes).map_or(&*bytes, |text| text.trim().as_bytes());
        Ok(SigningKey::Secret(hmac::Key::new(hmac::HMAC_SHA256, secret)))
    }

    fn private(file: &Path) -> Result<SigningKey, String> {
        let wrong = || {
            let file = file.display();
            format!(
                "{file} has no RSA, Ed25519, P-256 or P-384 private key in PKCS #8. Convert it with `openssl pkcs8 -topk8 \
                 -nodes -in {file}`"
            )
        };
        let text = String::from_utf8(read(file)?).map_err(|_| wrong())?;
        let block =
            text.split_once("-----BEGIN PRIVATE KEY-----").and_then(|(_, rest)| rest.split_once("-----END"));
        let base64: String = block.ok_or_else(wrong)?.0.split_whitespace().collect();
        let der = BASE64.decode(base64.as_bytes()).map_err(|_| wrong())?;
        let random = SystemRandom::new();
        let ecdsa = |algorithm| EcdsaKeyPair::from_pkcs8(algorithm, &der, &random);
        let ed25519 = Ed25519KeyPair::from_pkcs8_maybe_unchecked(&der).map(SigningKey::Ed25519);
        ed25519
            .or_else(|_| ecdsa(&ECDSA_P256_SHA256_FIXED_SIGNING).map(SigningKey::P256))
            .or_else(|_| ecdsa(&ECDSA_P384_SHA384_FIXED_SIGNING).map(SigningKey::P384))
            .or_else(|_| RsaKeyPair::from_pkcs8(&der).map(SigningKey::Rsa))
            .map_err(|_| wrong())
    }

    /// Name of the algorithm in RFC 7518.
    fn algorithm(&self) -> &'static str {
        match self {
            SigningKey::Secret(_) => "HS256",
            SigningKey::Rsa(_) => "RS256",
            SigningKey::Ed25519(_) => "EdDSA",
            SigningKey::P256(_) => "ES256",
            SigningKey::P384(_) => "ES384",
        }
    }

    fn sign(&self, random: &SystemRandom, message: &[u8]) -> Vec<u8> {
        const WORKS: &str = "the system has random numbers, and the key was checked";
        match self {
            SigningKey::Secret(key) => hmac::sign(key, message).as_ref().to_vec(),
            SigningKey::Ed25519(key) => key.sign(message).as_ref().to_vec(),
            SigningKey::P256(key) | SigningKey::P384(key) => {
                key.sign(random, message).expect(WORKS).as_ref().to_vec()
            }
            SigningKey::Rsa(key) => {
                let mut signature = vec![0; key.public().modulus_len()];
                key.sign(&RSA_PKCS1_SHA256, random, message, &mut signature).expect(WORKS);
                signature
            }
        }
    }
}

fn read(file: &Path) -> Result<Vec<u8>, String> {
    dibs_setting_file::read_secret_bytes("the key", file).map_err(|error| error.to_string())
}
