//! HTTP client for the commands that send requests to a running server.

use std::{ops::Deref, time::Duration};

use anyhow::{Context, anyhow, ensure};
use dibs_api::{
    operations::{Audit, Clock},
    problem::{FullLimit, Problem, ProblemType},
};
pub(crate) use dibs_outbound::encode_segment;
use dibs_outbound::{CallError, Client, Headers, Options, Response};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{config_file::ConfigFile, local_time::local_time, outcome::Refused};

/// Client for the API of one server.
#[derive(clap::Args, Clone)]
pub(crate) struct ApiClient {
    /// Address of the server
    #[arg(
        long,
        env = "DIBS_URL",
        value_name = "URL",
        default_value = "http://127.0.0.1:8080",
        global = true
    )]
    pub(crate) url: String,

    /// API key
    #[arg(long, env = "DIBS_ADMIN_KEY", value_name = "KEY", hide_env_values = true, global = true)]
    pub(crate) admin_key: Option<String>,

    /// Print JSON
    #[arg(long, global = true)]
    pub(crate) json: bool,

    /// Whether every write is sent as a dry run.
    #[arg(skip)]
    pub(crate) dry_run: bool,

    #[command(flatten)]
    pub(crate) _config: ConfigFile,
}

/// Largest response, in bytes. The list of a draw with ten million entries has 650 MB.
const MAX_BODY: u64 = 1 << 30;
/// Request timeout, long enough to download the largest response.
const TIMEOUT: Option<Duration> = Some(Duration::from_secs(600));
const CLOCK_TIMEOUT: Option<Duration> = Some(Duration::from_secs(5));
const JSON: (&str, &str) = ("content-type", "application/json");

/// Response to an API request. The body is a JSON string if the server did not send JSON.
pub(crate) struct ApiResponse {
    pub(crate) status: u16,
    pub(crate) body: Value,
    /// The `ETag`.
    pub(crate) revision: Option<String>,
}

/// A response, parsed and raw. `--json` prints the raw form, which keeps the fields of a newer server.
pub(crate) struct Answer<T> {
    pub(crate) typed: T,
    pub(crate) json: Value,
}

impl<T> Deref for Answer<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.typed
    }
}

impl ApiClient {
    /// A client that sends every write as a dry run.
    pub(crate) fn for_dry_run(&self) -> ApiClient {
        ApiClient { dry_run: true, ..self.clone() }
    }

    pub(crate) fn get(&self, path: &str) -> anyhow::Result<ApiResponse> {
        self.get_within(TIMEOUT, path)
    }

    pub(crate) fn get_within(&self, timeout: Option<Duration>, path: &str) -> anyhow::Result<ApiResponse> {
        self.call(timeout, &[], |client, headers| client.get(path, headers))
    }

    pub(crate) fn delete(&self, path: &str) -> anyhow::Result<ApiResponse> {
        self.write(path, |path| self.call(TIMEOUT, &[], |client, headers| client.delete(path, headers)))
    }

    /// Sends a JSON body. With an idempotency key, the server recognizes retries.
    pub(crate) fn post(
        &self,
        path: &str,
        idempotency_key: Option<&str>,
        body: &impl Serialize,
    ) -> anyhow::Result<ApiResponse> {
        // The server takes an empty key for none, so an unset shell variable would make retries unsafe.
        ensure!(
            idempotency_key != Some(""),
            "the idempotency key is empty. Give it a value, or leave it out"
        );
        self.post_json(path, idempotency_key.map(|key| ("idempotency-key", key)), &json!(body).to_string())
    }

    /// Like [`ApiClient::post`], for JSON that must arrive as it was written, and with any further header.
    pub(crate) fn post_json(
        &self,
        path: &str,
        header: Option<(&str, &str)>,
        body: &str,
    ) -> anyhow::Result<ApiResponse> {
        let mut headers = vec![JSON];
        headers.extend(header);
        self.write(path, |path| {
            self.call(TIMEOUT, &headers, |client, headers| client.post(path, headers, body.as_bytes()))
        })
    }

    /// Sends a list of codes. The server sets the time limit, with `--import-ms`.
    pub(crate) fn post_text(&self, path: &str, text: &str) -> anyhow::Result<ApiResponse> {
        let headers = [("content-type", "text/plain")];
        self.write(path, |path| {
            self.call(None, &headers, |client, headers| client.post(path, headers, text.as_bytes()))
        })
    }

    /// Lets the server audit itself. There is no time limit, because the time grows with the log.
    pub(crate) fn audit(&self) -> anyhow::Result<Answer<Audit>> {
        self.call(None, &[JSON], |client, headers| client.post("/v1/audit", headers, b"{}"))?.read()
    }

    /// Lets [`now`] follow the server's test clock, if it has one. The next request reports a server that
    /// does not answer.
    pub(crate) fn follow_test_clock(&self) {
        let clock = self.get_within(CLOCK_TIMEOUT, "/v1/clock");
        if let Ok(clock) = clock.and_then(ApiResponse::read::<Clock>) {
            dibs_clock::set_ahead_ms(clock.ahead_ms);
        }
    }

    /// The address of the server, with its scheme and without a last slash.
    pub(crate) fn root(&self) -> String {
        let scheme = if self.url.contains("://") { "" } else { "http://" };
        format!("{scheme}{}", self.url.trim_end_matches('/'))
    }

    /// Lets `send` make a write, which `--dry-run` turns into a dry run.
    fn write(
        &self,
        path: &str,
        send: impl FnOnce(&str) -> anyhow::Result<ApiResponse>,
    ) -> anyhow::Result<ApiResponse> {
        if !self.dry_run {
            return send(path);
        }
        let separator = if path.contains('?') { '&' } else { '?' };
        let response = send(&format!("{path}{separator}dry_run=true"))?;
        ensure!(
            response.status >= 300 || response.body["trial"].is_object(),
            "the server did not confirm the dry run, and may have made the change. Check it"
        );
        Ok(response)
    }

    /// Adds the API key to `headers`, lets `send` make the request, and reads the response.
    fn call(
        &self,
        timeout: Option<Duration>,
        headers: Headers<'_>,
        send: impl FnOnce(&Client, Headers<'_>) -> Result<Response, CallError>,
    ) -> anyhow::Result<ApiResponse> {
        let client = Client::new(&self.root(), Options { timeout, ..Options::default() })?;
        let login = self.admin_key.as_ref().map(|key| format!("Bearer {key}"));
        let mut headers = headers.to_vec();
        headers.extend(login.as_deref().map(|login| ("authorization", login)));

        let response = send(&client, &headers).map_err(|error| match error {
            CallError::NotListening(url) => anyhow!("cannot reach {url}: is `dibs serve` running?"),
            error => error.into(),
        })?;

        let status = response.status();
        let revision = response.header("etag").map(str::to_owned);
        let bytes = response.read(MAX_BODY)?;
        // Lists of codes and the error pages of proxies are no JSON.
        let body = serde_json::from_slice(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into());
        Ok(ApiResponse { status, body, revision })
    }
}

impl ApiResponse {
    /// Returns the body if the request succeeded, and otherwise the server's explanation as an error.
    pub(crate) fn into_body(self) -> anyhow::Result<Value> {
        if self.status < 300 { Ok(self.body) } else { Err(self.into_error()) }
    }

    /// Like [`ApiResponse::into_body`], and also parses the body.
    pub(crate) fn read<T: DeserializeOwned>(self) -> anyhow::Result<Answer<T>> {
        let json = self.into_body()?;
        let typed = T::deserialize(&json)
            .context("this program cannot read the response. Use the version of the server")?;
        Ok(Answer { typed, json })
    }

    fn into_error(self) -> anyhow::Error {
        let Ok(problem) = Problem::deserialize(&self.body) else {
            return anyhow!("the server responded with status {}: {}", self.status, self.body);
        };
        let limit = problem.limit.map(|FullLimit { per, max, remaining, .. }| {
            let name = if per.is_empty() {
                "stock".into()
            } else {
                format!("limit per {}", dibs_api::format_plain(&json!(per)))
            };
            format!("the {name} has {remaining} of {max} left")
        });
        let round = problem.next_round.zip(problem.opens_at);
        let round = round.map(|(round, at)| format!("round {round} opens at {}", local_time(at)));
        let key_advice = (problem.kind == ProblemType::AdminKeyRequired.info().uri)
            .then(|| "it is missing, wrong, revoked or expired. Check DIBS_ADMIN_KEY or --admin-key".into());
        let detail =
            Vec::from_iter(limit.or(key_advice).or(problem.detail.map(local_time)).into_iter().chain(round))
                .join("; ");

        let message = if detail.is_empty() {
            problem.title.into()
        } else if problem.kind == ProblemType::NoEffect.info().uri {
            // Its title covers so many causes that it tells a person nothing.
            detail
        } else {
            format!("{}: {detail}", problem.title)
        };
        Refused(format!("{message} ({})", self.status)).into()
    }
}

/// The current time. Call [`ApiClient::follow_test_clock`] first.
pub(crate) fn now() -> jiff::Timestamp {
    jiff::Timestamp::from_millisecond(dibs_clock::now_ms()).unwrap_or(jiff::Timestamp::MAX)
}
