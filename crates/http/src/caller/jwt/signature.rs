//! Keys and signatures of JWTs (RFC 7518, RFC 8037, RFC 9864), verified by ring.

use anyhow::{Context, ensure};
use ring::{
    hmac,
    signature::{self as algorithms, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey},
};

/// Bits of an RSA key, at least (RFC 7518, 3.3).
const RSA_BITS: usize = 2_048;
/// Shortest HMAC secret, in bytes: as long as the hash of HS256 (RFC 7518, 3.2).
const SECRET_BYTES: usize = 32;

/// What signs a token: `alg` in its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Algorithm {
    Hs256,
    Hs384,
    Hs512,
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Ps384,
    Ps512,
    Es256,
    Es384,
    Ed25519,
}

impl Algorithm {
    /// The algorithm with this name. `none` is not among them.
    pub(super) fn of_name(name: &str) -> Option<Algorithm> {
        Some(match name {
            "HS256" => Algorithm::Hs256,
            "HS384" => Algorithm::Hs384,
            "HS512" => Algorithm::Hs512,
            "RS256" => Algorithm::Rs256,
            "RS384" => Algorithm::Rs384,
            "RS512" => Algorithm::Rs512,
            "PS256" => Algorithm::Ps256,
            "PS384" => Algorithm::Ps384,
            "PS512" => Algorithm::Ps512,
            "ES256" => Algorithm::Es256,
            "ES384" => Algorithm::Es384,
            // RFC 9864 gives the second name to what RFC 8037 calls EdDSA.
            "EdDSA" | "Ed25519" => Algorithm::Ed25519,
            _ => return None,
        })
    }

    fn hash(self) -> Option<hmac::Algorithm> {
        match self {
            Algorithm::Hs256 => Some(hmac::HMAC_SHA256),
            Algorithm::Hs384 => Some(hmac::HMAC_SHA384),
            Algorithm::Hs512 => Some(hmac::HMAC_SHA512),
            _ => None,
        }
    }

    fn rsa(self) -> Option<&'static RsaParameters> {
        match self {
            Algorithm::Rs256 => Some(&algorithms::RSA_PKCS1_2048_8192_SHA256),
            Algorithm::Rs384 => Some(&algorithms::RSA_PKCS1_2048_8192_SHA384),
            Algorithm::Rs512 => Some(&algorithms::RSA_PKCS1_2048_8192_SHA512),
            Algorithm::Ps256 => Some(&algorithms::RSA_PSS_2048_8192_SHA256),
            Algorithm::Ps384 => Some(&algorithms::RSA_PSS_2048_8192_SHA384),
            Algorithm::Ps512 => Some(&algorithms::RSA_PSS_2048_8192_SHA512),
            _ => None,
        }
    }
}

/// The content of a key, whatever file it comes from.
pub(super) enum Material {
    Secret(Vec<u8>),
    /// Modulus and exponent, big endian.
    Rsa(Vec<u8>, Vec<u8>),
    /// An uncompressed point.
    P256(Vec<u8>),
    /// An uncompressed point.
    P384(Vec<u8>),
    Ed25519(Vec<u8>),
}

/// One key, and the only algorithm that it verifies.
pub(super) struct Key {
    /// `kid`, if the key has one.
    pub(super) id: Option<String>,
    pub(super) algorithm: Algorithm,
    check: Check,
}

enum Check {
    Secret(hmac::Key),
    Rsa(&'static RsaParameters, RsaPublicKeyComponents<Vec<u8>>),
    Curve(UnparsedPublicKey<Vec<u8>>),
}

impl Key {
    /// Makes a key for the algorithm that is named with it, or for the usual one of its kind.
    ///
    /// # Errors
    ///
    /// If the algorithm is for other keys, or if the key is damaged or too short. ring would notice that only when it
    /// verifies a token.
    pub(super) fn new(
        id: Option<String>,
        named: Option<Algorithm>,
        material: Material,
    ) -> anyhow::Result<Key> {
        const OTHER: &str = "its algorithm does not fit its kind";
        let usual = match &material {
            Material::Secret(_) => Algorithm::Hs256,
            Material::Rsa(..) => Algorithm::Rs256,
            Material::P256(_) => Algorithm::Es256,
            Material::P384(_) => Algorithm::Es384,
            Material::Ed25519(_) => Algorithm::Ed25519,
        };
        let algorithm = named.unwrap_or(usual);
        let check = match material {
            Material::Secret(secret) => {
                let length = secret.len();
                ensure!(
                    length >= SECRET_BYTES,
                    "an HMAC secret must have at least {SECRET_BYTES} bytes, this one has {length}"
                );
                Check::Secret(hmac::Key::new(algorithm.hash().context(OTHER)?, &secret))
            }
            Material::Rsa(n, e) => {
                let bits = n.len() * 8;
                ensure!(bits >= RSA_BITS, "the RSA key has {bits} bits and must have at least {RSA_BITS}");
                Check::Rsa(algorithm.rsa().context(OTHER)?, RsaPublicKeyComponents { n, e })
            }
            Material::P256(key) | Material::P384(key) | Material::Ed25519(key) => {
                ensure!(algorithm == usual, OTHER);
                let (length, verification): (_, &'static dyn algorithms::VerificationAlgorithm) = match usual
                {
                    Algorithm::Es256 => (65, &algorithms::ECDSA_P256_SHA256_FIXED),
                    Algorithm::Es384 => (97, &algorithms::ECDSA_P384_SHA384_FIXED),
                    _ => (32, &algorithms::ED25519),
                };
                ensure!(key.len() == length, "the key has {} bytes instead of {length}", key.len());
                Check::Curve(UnparsedPublicKey::new(verification, key))
            }
        };
        Ok(Key { id, algorithm, check })
    }

    /// Whether this key signed the message.
    pub(super) fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        match &self.check {
            Check::Secret(key) => hmac::verify(key, message, signature).is_ok(),
            Check::Rsa(parameters, key) => key.verify(parameters, message, signature).is_ok(),
            Check::Curve(key) => key.verify(message, signature).is_ok(),
        }
    }
}
