//! Keys that an identity provider publishes: fetches them, and keeps a copy for a start while the provider is
//! down.

use std::{fs, io, path::PathBuf, time::Duration};

use anyhow::{Context, bail, ensure};
use dibs_log::folder::{PRIVATE, replace_file};
use dibs_outbound::{Client, Options, is_on_this_machine, without_secrets};
use jsonwebtoken::AlgorithmFamily;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{key::Key, key_file, token::names};

/// Time limit of one request to the provider.
const TIMEOUT: Duration = Duration::from_secs(5);
/// OpenID Connect Discovery 1.0, section 4.
const DISCOVERY_PATH: &str = "/.well-known/openid-configuration";

/// Where an identity provider publishes its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyUrl {
    /// URL of the keys, or of the issuer, or of several issuers with commas between them.
    pub url: String,
    /// Whether `url` is an issuer, whose discovery document names the URL of the keys.
    pub is_issuer: bool,
    /// File for the latest keys.
    pub copy: PathBuf,
}

/// The keys to use from now on.
pub(super) struct Fetched {
    pub(super) published: Vec<u8>,
    /// Why those of an issuer are not current.
    pub(super) failure: Option<anyhow::Error>,
}

/// What Dibs needs of a discovery document.
#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

impl KeyUrl {
    /// The URL for messages.
    pub(super) fn shown(&self) -> String {
        Vec::from_iter(self.urls().into_iter().map(without_secrets)).join(", ")
    }

    fn urls(&self) -> Vec<&str> {
        if self.is_issuer { names(&self.url).collect() } else { vec![&self.url] }
    }

    /// Validates the URL. Does not connect.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let flag = if self.is_issuer { "--jwt-issuer" } else { "--jwt-key" };
        self.urls()
            .into_iter()
            .try_for_each(|url| client(url).map(drop))
            .with_context(|| format!("{flag} is not valid"))
    }

    /// Downloads the keys. Blocks for the network. Of several issuers, one that fails keeps its keys in
    /// `former`.
    pub(super) fn fetch(&self, former: &[u8]) -> anyhow::Result<Fetched> {
        let published = match self.urls()[..] {
            _ if !self.is_issuer => download(&self.url)?,
            [issuer] => discover(issuer)?,
            ref issuers => return fetch_each(issuers, former),
        };
        Ok(Fetched { published, failure: None })
    }

    /// Reads the copy. `None` if there is none of this URL.
    pub(super) fn read_copy(&self) -> Option<Vec<u8>> {
        fs::read(&self.copy).ok()?.strip_prefix(self.first_line().as_bytes()).map(<[u8]>::to_vec)
    }

    /// Replaces the copy. After a failure there is none, because the former one may have keys that were
    /// withdrawn.
    pub(super) fn write_copy(&self, keys: &[u8]) -> io::Result<()> {
        let text = [self.first_line().as_bytes(), keys].concat();
        replace_file(&self.copy, &text, PRIVATE).inspect_err(|_| drop(fs::remove_file(&self.copy)))
    }

    fn first_line(&self) -> String {
        format!("{} {}\n", if self.is_issuer { "issuer" } else { "keys" }, self.url)
    }
}

/// Downloads the keys of several issuers into one JWKS. An issuer that fails keeps its keys in `former`.
fn fetch_each(issuers: &[&str], former: &[u8]) -> anyhow::Result<Fetched> {
    let former: Value = serde_json::from_slice(former).unwrap_or_default();

    let mut keys = Vec::new();
    let mut failure = None;
    for issuer in issuers {
        match keys_of(issuer).with_context(|| without_secrets(issuer)) {
            Ok(current) => keys.extend(current),
            Err(error) => {
                let former_keys = former["keys"].as_array().into_iter().flatten();
                keys.extend(former_keys.filter(|key| key["issuer"] == *issuer).cloned());
                failure = Some(error);
            }
        }
    }

    match failure {
        Some(error) if keys.is_empty() => Err(error),
        _ => Ok(Fetched { published: json!({ "keys": keys }).to_string().into(), failure }),
    }
}

/// Downloads the keys of an issuer.
fn discover(issuer: &str) -> anyhow::Result<Vec<u8>> {
    let document = download(&format!("{}{DISCOVERY_PATH}", issuer.trim_end_matches('/')))?;
    download(&keys_url(issuer, &document)?)
}

/// The keys of an issuer, each with the name of that issuer, whatever it claims itself.
fn keys_of(issuer: &str) -> anyhow::Result<Vec<Value>> {
    let mut set: Value = serde_json::from_slice(&discover(issuer)?).ok().context("its keys are no JSON")?;
    let keys = set.get_mut("keys").and_then(Value::as_array_mut).context("its keys are no JWKS")?;
    for key in keys.iter_mut().filter(|key| key.is_object()) {
        key["issuer"] = issuer.into();
    }
    Ok(std::mem::take(keys))
}

/// Reads the URL of the keys from the issuer's discovery document.
fn keys_url(url: &str, document: &[u8]) -> anyhow::Result<String> {
    let Ok(Discovery { issuer, jwks_uri }) = serde_json::from_slice(document) else {
        bail!("its discovery document has no issuer and jwks_uri. Give the URL of the keys as --jwt-key");
    };
    // Section 4.3. Tokens have the issuer of the document, so they would be rejected anyway.
    ensure!(
        issuer == url,
        "its discovery document names the issuer {issuer:?}. Set --jwt-issuer to exactly that"
    );
    // Another machine must not send Dibs to a port of this one.
    ensure!(
        jwks_uri.starts_with("https://") || !url.starts_with("https://"),
        "its discovery document names keys without HTTPS"
    );
    Ok(jwks_uri)
}

/// Reads published keys. Leaves out HMAC secrets, because everybody who can read the URL could sign with
/// them.
pub(super) fn parse(published: &[u8]) -> anyhow::Result<Vec<Key>> {
    ensure!(
        serde_json::from_slice::<Discovery>(published).is_err(),
        "it is a discovery document. Give its issuer as --jwt-issuer, and omit --jwt-key"
    );
    let mut keys = key_file::public(published)?;
    keys.retain(|key| key.material.family() != AlgorithmFamily::Hmac);
    ensure!(!keys.is_empty(), "it has only HMAC secrets, which must not be published");
    Ok(keys)
}

fn client(url: &str) -> anyhow::Result<Client> {
    ensure!(
        !url.starts_with("http://") || is_on_this_machine(url),
        "{} has no HTTPS, so anybody on the network could replace the keys and sign in as any customer. Use https://, or give \
         the keys as a file in --jwt-key",
        without_secrets(url)
    );
    Ok(Client::new(url, Options { timeout: Some(TIMEOUT), ..Options::default() })?)
}

fn download(url: &str) -> anyhow::Result<Vec<u8>> {
    let client = client(url)?;
    let response = client.get("", &[("accept", "application/json, application/jwk-set+json, */*")])?;
    ensure!(response.status() == 200, "{} responds with status {}", client.shown_url(), response.status());
    Ok(response.read(key_file::MAX_BYTES)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_discovery_document_must_name_its_issuer_and_keep_https() {
        let read = |issuer: &str, keys: &str| {
            let document = json!({"issuer": issuer, "jwks_uri": keys}).to_string();
            keys_url("https://login.example/", document.as_bytes()).map_err(|error| error.to_string())
        };
        assert_eq!(
            read("https://login.example/", "https://cdn.example/k"),
            Ok("https://cdn.example/k".into())
        );
        assert!(read("https://login.example", "https://cdn.example/k").unwrap_err().contains("exactly that"));
        assert!(
            read("https://login.example/", "http://cdn.example/k").unwrap_err().contains("without HTTPS")
        );
    }

    #[test]
    fn keys_come_over_plain_http_only_from_this_machine() {
        for url in ["https://login.example/keys", "http://localhost:8180/keys", "http://[::1]/keys"] {
            assert!(client(url).is_ok(), "{url}");
        }
        assert!(client("http://login.example/keys").is_err_and(|error| error.to_string().contains("HTTPS")));
    }

    #[test]
    fn published_secrets_and_discovery_documents_are_no_keys() {
        let error = |published: Value| parse(published.to_string().as_bytes()).err().unwrap().to_string();
        assert!(
            error(json!({"keys": [{"kty": "oct", "k": "A".repeat(43)}]})).contains("must not be published")
        );
        assert!(error(json!({"issuer": "a", "jwks_uri": "b"})).contains("--jwt-issuer"));
    }
}
