//! Users' JWTs: verifies a token and returns the user that it names.

mod jwks;
mod key;
mod key_file;
mod pem;
mod provider;
mod token;

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, Once, PoisonError, RwLock,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::Context;
use dibs_model::UserId;
use jsonwebtoken::Validation;

use self::{key::Key, token::Token};
use crate::wire::problem::Problem;

/// Delay between two looks at the key file. A key that was added or withdrawn takes effect within this time.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// What tokens are verified with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JwtConfig {
    /// Where the keys are.
    pub key: KeyFile,
    /// `iss` that a token must have, or several with commas between them; `None` accepts every token.
    pub issuer: Option<String>,
    /// `aud` that a token must have, or contain, or several with commas between them; `None` refuses tokens with an `aud`, unless
    /// [`Verifier::accept_any_audience`] was called.
    pub audience: Option<String>,
}

/// A file with keys, and their kind. The kind is never guessed: a public file that is taken for a secret would let
/// everybody sign tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyFile {
    /// A JWKS, or one public key or certificate in PEM (RSA, Ed25519, P-256, P-384).
    Public(PathBuf),
    /// The secret of HS256, HS384 and HS512, at least 32 bytes.
    HmacSecret(PathBuf),
}

impl KeyFile {
    fn path(&self) -> &Path {
        match self {
            KeyFile::Public(path) | KeyFile::HmacSecret(path) => path,
        }
    }

    fn read(&self) -> Result<Vec<u8>, String> {
        key_file::read(self.path()).map_err(|e| format!("cannot read {}: {e}", self.path().display()))
    }

    fn parse(&self, bytes: &[u8]) -> anyhow::Result<Vec<Key>> {
        match self {
            KeyFile::Public(path) => key_file::public(bytes)
                .with_context(|| format!("{} cannot be used as --jwt-key", path.display())),
            KeyFile::HmacSecret(path) => key_file::secret(bytes)
                .with_context(|| format!("{} cannot be used as --jwt-hmac-secret-file", path.display())),
        }
    }
}

/// Verifies JWTs, and follows changes of the key file.
pub struct Verifier {
    trusted: RwLock<Arc<Trusted>>,
    source: Mutex<Source>,
    accepts_any_audience: AtomicBool,
    warned: Once,
}

/// What a token must fulfil.
struct Trusted {
    keys: Vec<(Key, Validation)>,
    has_audience: bool,
}

struct Source {
    config: JwtConfig,
    /// What the file was at the last look, whether its keys could be used or not.
    last: Result<Vec<u8>, String>,
    next_look: Instant,
}

impl Verifier {
    /// Reads the key file.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, or has no key of the expected kind. The error names the reason and never quotes
    /// the file.
    pub fn open(config: JwtConfig) -> anyhow::Result<Verifier> {
        let bytes = config.key.read().map_err(anyhow::Error::msg)?;
        let trusted = RwLock::new(trusted(&config, &bytes)?);
        let source = Source { config, last: Ok(bytes), next_look: Instant::now() + LOOK_EVERY };
        Ok(Verifier {
            trusted,
            source: Mutex::new(source),
            accepts_any_audience: AtomicBool::new(false),
            warned: Once::new(),
        })
    }

    /// Accepts tokens for any audience while none is configured, as installations did before they had versions of their
    /// defaults. RFC 7519, 4.1.3 forbids it: another service's tokens are valid here.
    pub(crate) fn accept_any_audience(&self) {
        self.accepts_any_audience.store(true, Ordering::Relaxed);
    }

    /// Judges a token for an audience while none is configured.
    fn judge_audience(&self, audience: &str) -> Result<(), &'static str> {
        if !self.accepts_any_audience.load(Ordering::Relaxed) {
            return Err(
                "the JWT is for an audience (aud), and the server has none: start it with --jwt-audience",
            );
        }
        self.warned.call_once(|| {
            tracing::warn!(
                "users' JWTs are for the audience {audience:?}, and the server accepts any. Set --jwt-audience \
                 {audience:?}, or users can claim with tokens that were made for another service"
            );
        });
        Ok(())
    }

    /// Takes over the configuration and the keys of another verifier.
    pub fn replace(&self, new: &Verifier) {
        std::mem::swap(&mut *self.source(), &mut *new.source());
        self.trust(new.trusted());
    }

    fn source(&self) -> MutexGuard<'_, Source> {
        self.source.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn trusted(&self) -> Arc<Trusted> {
        self.trusted.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn trust(&self, trusted: Arc<Trusted>) {
        *self.trusted.write().unwrap_or_else(PoisonError::into_inner) = trusted;
    }

    /// Reads the key file again. Returns whether its keys were replaced. If the file cannot be used, the former keys
    /// stay in use, and the error is returned once for the same contents.
    fn reload(&self, source: &mut Source) -> anyhow::Result<bool> {
        source.next_look = Instant::now() + LOOK_EVERY;
        let found = source.config.key.read();
        if found == source.last {
            return Ok(false);
        }
        source.last = found;
        let bytes = source.last.as_ref().map_err(|why| anyhow::Error::msg(why.clone()))?;
        self.trust(trusted(&source.config, bytes)?);
        Ok(true)
    }

    /// Looks at the file if it is time to. One request does it; the others go on with the keys that are there.
    fn follow_file(&self) {
        let Ok(mut source) = self.source.try_lock() else { return };
        if Instant::now() < source.next_look {
            return;
        }
        match self.reload(&mut source) {
            Ok(false) => {}
            Ok(true) => {
                tracing::info!(file = %source.config.key.path().display(), "the JWT keys were reloaded");
            }
            Err(error) => {
                tracing::error!(
                    error = format!("{error:#}"),
                    "the JWT keys were not reloaded; the old ones stay in use"
                );
            }
        }
    }

    /// The user of a valid token.
    pub(crate) fn subject(&self, token: &str) -> Result<String, Problem> {
        self.follow_file();
        let user = self.trusted().subject(token, |audience| self.judge_audience(audience));
        let user = user.map_err(Problem::unauthorized)?;
        UserId::check(&user).map_err(Problem::invalid)?;
        Ok(user)
    }
}

impl Trusted {
    /// `issuer` and `audience` are as in [`JwtConfig`].
    fn new(keys: Vec<Key>, issuer: Option<&str>, audience: Option<&str>) -> Trusted {
        provider::install();
        let with_validation = |key| {
            let validation = token::validation(&key, issuer, audience);
            (key, validation)
        };
        Trusted { keys: keys.into_iter().map(with_validation).collect(), has_audience: audience.is_some() }
    }

    /// Returns `sub`, or why the token is not valid. `judge_audience` is asked about the token's audience if none is
    /// configured.
    fn subject(
        &self,
        token: &str,
        judge_audience: impl FnOnce(&str) -> Result<(), &'static str>,
    ) -> Result<String, &'static str> {
        let claims = Token::verify(token, &self.keys)?;
        if !self.has_audience {
            claims.audience().map_or(Ok(()), judge_audience)?;
        }
        claims.into_subject()
    }
}

fn trusted(config: &JwtConfig, bytes: &[u8]) -> anyhow::Result<Arc<Trusted>> {
    let keys = config.key.parse(bytes)?;
    Ok(Arc::new(Trusted::new(keys, config.issuer.as_deref(), config.audience.as_deref())))
}

#[cfg(test)]
mod tests;
