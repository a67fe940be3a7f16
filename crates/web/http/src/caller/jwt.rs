//! Users' JWTs: verifies a token and returns the user that it names.

mod accepted;
mod health;
mod jwks;
mod key;
mod key_file;
mod key_url;
mod login;
mod pem;
mod provider;
mod refusal;
mod renewal;
mod token;

pub(crate) use self::{health::IN_A_ROW, token::claims_of};

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::Context;
use dibs_health::Task;
use dibs_model::UserId;
use dibs_presses::TokenRefusal;
use futures_util::future::BoxFuture;
use jsonwebtoken::Validation;
use metrics::{Counter, counter};
use tokio::sync::{oneshot, watch};

use self::{
    accepted::{Accepted, Fingerprint},
    health::Outcomes,
    key::Key,
    login::Login,
    refusal::{Reason, Refusal},
    renewal::Renewal,
    token::{Claims, Token},
};
pub use self::{health::LoginHealth, key_url::KeyUrl};
use crate::wire::problem::Problem;

/// Delay between two looks at the key file. A key that was added or withdrawn takes effect within this time.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// What tokens are verified with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JwtConfig {
    /// Where the keys are.
    pub key: KeySource,
    /// `iss` that a token must have, or several with commas between them; `None` accepts every token.
    pub issuer: Option<String>,
    /// `aud` that a token must have, or contain, or several with commas between them; `None` rejects tokens
    /// with an `aud`.
    pub audience: Option<String>,
    /// The claim that names the user, or a path with dots to it; `None` is `sub`.
    pub user_claim: Option<String>,
    /// Claims that a token must have, each with an allowed value.
    pub required: Vec<(String, String)>,
    /// Whether an id is the same user at all issuers.
    pub shares_users: bool,
}

impl JwtConfig {
    fn first_issuer(&self) -> Option<String> {
        token::names(self.issuer.as_deref()?).next().map(str::to_owned)
    }
}

/// Where the keys are, and their kind. The kind is never guessed: a public file that is taken for a secret
/// would let everybody sign tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// A file with a JWKS, or with one public key or certificate in PEM (RSA, Ed25519, P-256, P-384).
    Public(PathBuf),
    /// A file with the secret of HS256, HS384 and HS512, at least 32 bytes.
    HmacSecret(PathBuf),
    /// A file with such a secret in base64.
    Base64Secret(PathBuf),
    /// The public keys of an identity provider.
    Url(KeyUrl),
}

impl KeySource {
    fn file(&self) -> Option<&Path> {
        match self {
            KeySource::Public(path) | KeySource::HmacSecret(path) | KeySource::Base64Secret(path) => {
                Some(path)
            }
            KeySource::Url(_) => None,
        }
    }

    fn parse(&self, bytes: &[u8]) -> anyhow::Result<Vec<Key>> {
        let no_secret = |path: &Path| format!("{} cannot be used as --jwt-hmac-secret-file", path.display());
        match self {
            KeySource::Public(path) => key_file::public(bytes)
                .with_context(|| format!("{} cannot be used as --jwt-key", path.display())),
            KeySource::HmacSecret(path) => key_file::secret(bytes).with_context(|| no_secret(path)),
            KeySource::Base64Secret(path) => key_file::base64_secret(bytes).with_context(|| no_secret(path)),
            KeySource::Url(_) => key_url::parse(bytes),
        }
    }
}

/// Verifies JWTs, and follows changes of the keys.
pub struct Verifier {
    /// The health of the key refresh.
    pub task: Task,
    trusted: RwLock<Arc<Trusted>>,
    source: Mutex<Source>,
    renewal: Renewal,
    outcomes: Outcomes,
    /// Set by [`Verifier::register_metrics`].
    accepted_total: OnceLock<Counter>,
}

/// What a token must fulfil.
struct Trusted {
    /// Empty until the first keys of a URL have arrived.
    keys: Vec<(Key, Validation)>,
    has_audience: bool,
    user_claim: Option<String>,
    login: Login,
    /// New keys or settings begin with none.
    accepted: Accepted,
    /// The longest remaining lifetime of an accepted token, in seconds.
    longest_lifetime: AtomicU64,
}

struct Source {
    config: JwtConfig,
    /// What the file was at the last look, whether its keys could be used or not. For a URL, its latest
    /// usable response.
    last: Result<Vec<u8>, String>,
    next_look: Instant,
}

impl Verifier {
    /// Creates a verifier from the key file, or from the copy of a URL's keys on disk. It does not connect to
    /// the URL: only [`Verifier::renew_keys`] does.
    ///
    /// # Errors
    ///
    /// If the URL is invalid, or the file cannot be read, or has no key of the expected kind. The error names
    /// the reason and never quotes the file.
    pub fn open(config: JwtConfig) -> anyhow::Result<Verifier> {
        let (keys, bytes) = match &config.key {
            KeySource::Url(url) => {
                url.check()?;
                // The server starts without a usable copy too, and fetches the keys later.
                if let Some(copy) = url.read_copy()
                    && let Ok(keys) = config.key.parse(&copy)
                {
                    (keys, Some(copy))
                } else {
                    (Vec::new(), None)
                }
            }
            KeySource::Public(path) | KeySource::HmacSecret(path) | KeySource::Base64Secret(path) => {
                let bytes = key_file::read(path).map_err(anyhow::Error::msg)?;
                (config.key.parse(&bytes)?, Some(bytes))
            }
        };

        let trusted = RwLock::new(Trusted::of(&config, keys));
        let last_content = bytes.ok_or_else(|| "no keys were fetched yet".to_owned());
        Ok(Verifier {
            trusted,
            task: Task::default(),
            source: Mutex::new(Source { config, last: last_content, next_look: Instant::now() + LOOK_EVERY }),
            renewal: Renewal::new(),
            outcomes: Outcomes::default(),
            accepted_total: OnceLock::new(),
        })
    }

    /// Lets the counters of tokens begin at 0. Prometheus sees no increase in the first value of a series.
    pub(crate) fn register_metrics(&self) {
        self.accepted_total.get_or_init(|| counter!("dibs_jwt_accepted_total"));
        for reason in Reason::ALL {
            reason.count_by(0);
        }
    }

    /// Whether the settings accept the tokens of customers.
    pub fn health(&self) -> LoginHealth {
        self.outcomes.health()
    }

    /// The longest remaining lifetime that an accepted token has had, in seconds. `None` before the first
    /// one.
    pub fn token_seconds(&self) -> Option<u64> {
        Some(self.trusted().longest_lifetime.load(Ordering::Relaxed)).filter(|seconds| *seconds > 0)
    }

    /// Takes over the configuration and the keys of `new`, at a reload.
    ///
    /// If `new` has no keys yet, because its URL has not been fetched, the former keys stay in use until
    /// then. They are used with the new configuration.
    pub fn replace(&self, new: &Verifier) {
        let mut source = self.source();
        let former_issuer = source.config.first_issuer();
        // After the swap, `source` is the new one, and `new` has the former one.
        std::mem::swap(&mut *source, &mut *new.source());
        let is_changed = source.config != new.source().config;

        // The user ids of the first issuer are stored as they are, and those of the others with their
        // issuer's name. So the users of a new first issuer take over the ids of the former one.
        if let Some(before) = former_issuer
            && let Some(after) = source.config.first_issuer()
            && before != after
        {
            tracing::warn!(
                "the first JWT issuer is {after} now. Its users get the coupons that the same ids have won at {before}"
            );
        }

        if new.has_keys() {
            self.trust(new.trusted());
        } else {
            let former_keys = self.trusted().keys.iter().map(|(key, _)| key.clone()).collect();
            self.trust(Trusted::of(&source.config, former_keys));
        }

        if is_changed {
            self.outcomes.forget();
        }
        self.task.progress();
        self.renewal.demand();
    }

    /// Whether any token can be verified.
    pub fn has_keys(&self) -> bool {
        !self.trusted().keys.is_empty()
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

    /// Reads the key file again. Returns whether its keys were replaced. If the file cannot be used, the
    /// former keys stay in use, and the error is returned once for the same contents.
    fn reload(&self, source: &mut Source, file: &Path) -> anyhow::Result<bool> {
        let found = key_file::read(file);
        if found == source.last {
            return Ok(false);
        }
        source.last = found;
        let bytes = source.last.as_ref().map_err(|why| anyhow::Error::msg(why.clone()))?;
        self.trust(Trusted::of(&source.config, source.config.key.parse(bytes)?));
        Ok(true)
    }

    /// Looks at the file if it is time to. One request does it; the others go on with the keys that are
    /// there.
    fn follow_file(&self) {
        let Ok(mut source) = self.source.try_lock() else { return };
        if Instant::now() < source.next_look {
            return;
        }
        source.next_look = Instant::now() + LOOK_EVERY;

        let Some(file) = source.config.key.file().map(Path::to_owned) else { return };
        match self.reload(&mut source, &file) {
            Ok(false) => {}
            Ok(true) => {
                tracing::info!(file = %file.display(), "the JWT keys were reloaded");
                self.task.progress();
            }
            Err(error) => {
                self.task.fail(format!("{error:#}. The former keys stay in use"));
                tracing::error!(
                    error = format!("{error:#}"),
                    "the JWT keys were not reloaded; the old ones stay in use"
                );
            }
        }
    }

    /// Keeps the keys current, until `stop` is true. The folder of their copy must exist.
    pub fn renew_keys(self: Arc<Self>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let _running = self.task.running();
            loop {
                tokio::select! {
                    _ = stop.wait_for(|is_stopped| *is_stopped) => return,
                    () = self.renew_when_due() => {}
                    () = self.keep_following_file() => {}
                }
            }
        })
    }

    /// Finds a damaged or repaired key file also while no request arrives.
    async fn keep_following_file(&self) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            self.follow_file();
        }
    }

    async fn renew_when_due(&self) {
        self.task.rest(self.renewal.due()).await;

        let config = self.source().config.clone();
        let is_success = match &config.key {
            KeySource::Url(url) => self.fetch_and_report(&config, url).await,
            _ => true,
        };

        // After a reload in the meantime, the fetch stays due.
        let source = self.source();
        if source.config == config {
            self.renewal.finish(is_success);
        }
    }

    /// Fetches the keys, and reports the result in the health, the log and the metrics. Returns true on
    /// success.
    async fn fetch_and_report(&self, config: &JwtConfig, url: &KeyUrl) -> bool {
        let result = self.fetch(config, url).await;
        match &result {
            Ok(()) => self.task.progress(),
            Err(error) => {
                self.task.fail(format!("cannot fetch {}: {error:#}", url.shown()));
                let effect =
                    if self.has_keys() { "The former keys stay in use" } else { "No user can claim" };
                tracing::warn!("cannot fetch the JWT keys of {}: {error:#}. {effect}", url.shown());
            }
        }

        let label = if result.is_ok() { "done" } else { "failed" };
        counter!("dibs_jwt_key_fetches_total", "result" => label).increment(1);
        result.is_ok()
    }

    /// Fetches the keys, uses them, and saves their copy.
    async fn fetch(&self, config: &JwtConfig, url: &KeyUrl) -> anyhow::Result<()> {
        let source_url = url.clone();
        let former = self.source().last.clone().unwrap_or_default();
        let (send, fetched) = oneshot::channel();

        // Not in tokio's pool, for which a stopping server would wait.
        let thread = std::thread::Builder::new().name("dibs-jwt-keys".into());
        thread.spawn(move || drop(send.send(source_url.fetch(&former))))?;

        let key_url::Fetched { published, failure } = fetched.await??;
        self.adopt(config, url, published).await?;
        failure.map_or(Ok(()), Err)
    }

    async fn adopt(&self, config: &JwtConfig, url: &KeyUrl, published: Vec<u8>) -> anyhow::Result<()> {
        {
            let mut source = self.source();
            if source.config != *config || source.last.as_ref() == Ok(&published) {
                return Ok(());
            }
            self.trust(Trusted::of(config, config.key.parse(&published)?));
            source.last = Ok(published.clone());
        }

        let to = url.clone();
        match tokio::task::spawn_blocking(move || to.write_copy(&published)).await? {
            Ok(()) => tracing::info!("new JWT keys were fetched from {}", url.shown()),
            Err(error) => tracing::warn!(
                "cannot save the JWT keys in {}: {error}. The next start needs the identity provider",
                url.copy.display()
            ),
        }
        Ok(())
    }

    /// Verifies a token, and returns its user. Waits only if the token's key is unknown, and the keys must be
    /// fetched again.
    pub(crate) async fn user(&self, token: Option<&str>) -> Result<String, Problem> {
        let missing = Reason::Missing
            .because("send the customer's JWT, or your backend's API key, as Authorization: Bearer TOKEN");
        let token = token.ok_or_else(|| missing.report())?;

        self.follow_file();
        let verified = match self.verify(token) {
            // If the keys come from a URL, the provider may have published a new key. The box keeps the
            // future of every other claim small.
            Err(refusal)
                if refusal.reason == Reason::UnknownKey && self.source().config.key.file().is_none() =>
            {
                Box::pin(self.verify_with_new_keys(token)).await
            }
            verified => verified,
        };
        let user = match verified {
            Ok(user) => user,
            Err(refusal) => {
                self.outcomes.record_refused(token, refusal);
                return Err(self.explain(token, refusal));
            }
        };

        if let Err(error) = UserId::check(&user) {
            Reason::User.count_by(1);
            self.outcomes
                .record_refused(token, Reason::User.because("the JWT's user is not a valid user id"));
            return Err(Problem::invalid(error));
        }

        self.outcomes.record_accepted();
        if let Some(accepted) = self.accepted_total.get() {
            accepted.increment(1);
        }
        Ok(user)
    }

    /// An expired token has a valid signature, so support may be told whose it was.
    fn explain(&self, token: &str, refusal: Refusal) -> Problem {
        let problem = refusal.report();
        if refusal.reason == Reason::Expired
            && let Some(user) = self.user_of_expired(token)
        {
            return Problem::refused_token(TokenRefusal::Expired, &user, refusal.detail);
        }
        problem
    }

    /// The user that an expired token has logged in while it was valid.
    fn user_of_expired(&self, token: &str) -> Option<String> {
        let trusted = self.trusted();
        let named = token::user_in_claim(token, trusted.user_claim.as_deref().unwrap_or("sub")).ok()?;
        let user = trusted.login.user_of(token, named).ok()?;
        UserId::check(&user).is_ok().then_some(user)
    }

    fn verify(&self, token: &str) -> Result<String, Refusal> {
        let trusted = self.trusted();
        let user = trusted.subject(token)?;
        trusted.login.user_of(token, user)
    }

    async fn verify_with_new_keys(&self, token: &str) -> Result<String, Refusal> {
        let is_recent = self.renewal.ask().await;
        match self.verify(token) {
            Err(refusal) if refusal.reason == Reason::UnknownKey && !is_recent => {
                Err(Reason::KeysUnavailable.because(
                    "the JWT's key is unknown, and the identity provider's keys cannot be fetched now; retry the request",
                ))
            }
            verified => verified,
        }
    }
}

impl Trusted {
    /// Pairs each key with the rules for its tokens. `issuer` and `audience` are as in [`JwtConfig`]. The
    /// user is the claim `sub`.
    fn new(keys: Vec<Key>, issuer: Option<&str>, audience: Option<&str>) -> Trusted {
        provider::install();

        let issuers_of_keys = Vec::from_iter(keys.iter().filter_map(|key| key.issuer.as_deref()));
        let has_several_issuers = issuers_of_keys.iter().any(|name| *name != issuers_of_keys[0]);
        if has_several_issuers && issuer.is_none() {
            tracing::warn!(
                "the keys of JWTs name several issuers, whose users share their ids. To keep them apart, list them in --jwt-issuer"
            );
        }

        let keys = keys
            .into_iter()
            .map(|key| {
                let validation = token::validation(&key, has_several_issuers, issuer, audience);
                (key, validation)
            })
            .collect();
        Trusted {
            keys,
            has_audience: audience.is_some(),
            user_claim: None,
            login: Login::default(),
            accepted: Accepted::new(),
            longest_lifetime: AtomicU64::new(0),
        }
    }

    fn of(config: &JwtConfig, keys: Vec<Key>) -> Arc<Trusted> {
        let trusted = Trusted::new(keys, config.issuer.as_deref(), config.audience.as_deref());
        Arc::new(Trusted {
            user_claim: config.user_claim.clone().filter(|name| name != "sub"),
            login: Login::new(config),
            ..trusted
        })
    }

    /// Returns the user, or why the token is not valid.
    fn subject(&self, token: &str) -> Result<String, Refusal> {
        // `accepted` caches the tokens that were verified before, so that their signatures are checked only
        // once.
        let fingerprint = Fingerprint::of(token);
        let claims = if self.accepted.contains(fingerprint, jsonwebtoken::get_current_timestamp()) {
            Claims::of_verified(token)?
        } else {
            let claims = Token::verify(token, &self.keys)?;
            self.accepted.insert(fingerprint, claims.expires());
            let lifetime = claims.expires().saturating_sub(jsonwebtoken::get_current_timestamp());
            self.longest_lifetime.fetch_max(lifetime, Ordering::Relaxed);
            claims
        };

        // RFC 7519, 4.1.3. Otherwise the tokens of another service would be valid here.
        if !self.has_audience && claims.audience().is_some() {
            return Err(Reason::Audience.because(
                "the JWT is for an audience (aud), and the server has none: start it with --jwt-audience",
            ));
        }

        match &self.user_claim {
            None => claims.into_subject(),
            Some(name) => token::user_in_claim(token, name),
        }
    }
}

#[cfg(test)]
mod tests;
