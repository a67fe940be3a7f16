//! Delivers events to an HTTP endpoint, signed as the Standard Webhooks specification describes
//! (<https://github.com/standard-webhooks/standard-webhooks>).

use std::{
    collections::{BTreeMap, HashMap},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use data_encoding::BASE64;
use dibs_health::Task;
use dibs_outbound::{CallError, Client, Options};
use hmac::{Hmac, KeyInit, Mac};
use jiff::Timestamp;
use sha2::Sha256;
use tokio::{sync::Semaphore, task::JoinSet};

use crate::{
    Event,
    event::Outcome,
    relay::{Delivered, Failure},
};

/// Requests at the same time. Those of one aggregate follow each other.
const PARALLEL: usize = 16;
/// Time limit of a request.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Events that tell whether an endpoint works again. With a single one, the fault could be in the event.
const PROBES: usize = 3;
/// When an endpoint that is gone (status 410) is asked again. The specification wants no more requests, but
/// people repair it.
const RETRY_GONE: Duration = Duration::from_secs(3_600);
/// Shortest secret in bytes, as the specification requires.
const SECRET_BYTES: usize = 24;

/// The keys for signatures: one, or several while they are replaced. Its debug form does not contain them.
#[derive(Clone)]
pub struct WebhookSecret(Arc<[Vec<u8>]>);

impl WebhookSecret {
    /// Parses `whsec_` and the key in base64. Several secrets are separated by spaces or line ends, and each
    /// signs.
    ///
    /// # Errors
    /// If a key is not base64, or too short.
    pub fn parse(text: &str) -> Result<WebhookSecret, String> {
        let key = |text: &str| {
            let key = BASE64.decode(text.strip_prefix("whsec_").unwrap_or(text).as_bytes()).ok();
            key.filter(|key| key.len() >= SECRET_BYTES)
        };
        let keys: Option<Vec<Vec<u8>>> = text.split_whitespace().map(key).collect();
        match keys {
            Some(keys) if !keys.is_empty() => Ok(WebhookSecret(keys.into())),
            _ => Err(format!(
                "a webhook secret is whsec_ and at least {SECRET_BYTES} bytes in base64, such as the output of `echo \
                 whsec_$(openssl rand -base64 32)`"
            )),
        }
    }

    /// The header `webhook-signature`.
    fn sign(&self, id: &str, timestamp: i64, body: &str) -> String {
        let sign = |key: &Vec<u8>| {
            let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
            mac.update(format!("{id}.{timestamp}.{body}").as_bytes());
            format!("v1,{}", BASE64.encode(&mac.finalize().into_bytes()))
        };
        self.0.iter().map(sign).collect::<Vec<_>>().join(" ")
    }
}

impl std::fmt::Debug for WebhookSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("WebhookSecret")
    }
}

/// An HTTP endpoint as a target.
pub struct WebhookTarget {
    endpoint: Arc<Endpoint>,
    /// Whether the endpoint took no events the last time.
    is_failing: bool,
    /// Times of the first attempts. Only for events whose rows name none, until they are accepted.
    first_attempts: HashMap<String, Timestamp>,
}

struct Endpoint {
    client: Client,
    secret: WebhookSecret,
    /// Turns the id of an event into its `webhook-id`.
    public_id: Box<dyn Fn(&str) -> String + Send + Sync>,
}

/// Shared by the requests of a delivery.
#[derive(Default)]
struct Progress {
    /// Whether the endpoint takes no more events now.
    is_over: AtomicBool,
    /// Whether another relay may send the events.
    is_lost: Arc<AtomicBool>,
    /// Errors of the server since the last accepted event.
    errors: AtomicUsize,
}

/// Why a request failed.
enum Problem {
    /// The endpoint takes no events now.
    Endpoint(Failure),
    /// An error of the server. Its reason can be the event or the endpoint.
    Server(String),
    /// The endpoint rejects this event.
    Event(String),
}

impl WebhookTarget {
    /// Longest delay between two attempts while the endpoint takes no events, unless it wants another one.
    pub(crate) const MAX_PAUSE: Duration = Duration::from_secs(300);

    /// Sends events to `url`. Trusts the usual authorities, and those in the PEM file `authorities`.
    ///
    /// # Errors
    /// If the URL or the proxy is invalid, or a file with certificates cannot be read.
    pub fn new(
        url: &str,
        secret: WebhookSecret,
        authorities: Option<&Path>,
    ) -> Result<WebhookTarget, String> {
        let options =
            Options { timeout: Some(TIMEOUT), authorities: authorities.map(Path::to_owned), identity: None };
        let client = Client::new(url, options).map_err(|error| error.to_string())?;
        let endpoint = Endpoint { client, secret, public_id: Box::new(str::to_owned) };
        Ok(WebhookTarget { endpoint: Arc::new(endpoint), is_failing: false, first_attempts: HashMap::new() })
    }

    /// Sets how the id of an event becomes its `webhook-id`. Call it before the first delivery.
    pub fn map_ids(&mut self, public_id: impl Fn(&str) -> String + Send + Sync + 'static) {
        Arc::get_mut(&mut self.endpoint).expect("no delivery has begun").public_id = Box::new(public_id);
    }

    /// Delivers events. Those of one aggregate are sent in their order, and different aggregates in parallel.
    /// `is_lost` is set when this relay loses the lock of the outbox, which stops the requests.
    pub(crate) async fn deliver(
        &mut self,
        events: &[Event],
        source: &str,
        is_lost: &Arc<AtomicBool>,
        task: &Task,
    ) -> Delivered {
        // A failing endpoint gets only a few events, until it is back.
        let count = if self.is_failing { PROBES } else { events.len() };
        let mut aggregates: BTreeMap<&str, Vec<(usize, Event)>> = BTreeMap::new();
        for (index, event) in events.iter().enumerate().take(count) {
            aggregates.entry(&event.aggregate).or_default().push((index, self.with_time(event)));
        }

        let permits = Arc::new(Semaphore::new(PARALLEL));
        let progress = Arc::new(Progress { is_lost: is_lost.clone(), ..Progress::default() });
        let source: Arc<str> = header_value(source).into();
        let mut requests = JoinSet::new();
        for events in aggregates.into_values() {
            let endpoint = self.endpoint.clone();
            let permits = permits.clone();
            let progress = progress.clone();
            let source = source.clone();
            requests.spawn(async move {
                let _permit = permits.acquire_owned().await;
                // The client blocks its thread.
                let sent =
                    tokio::task::spawn_blocking(move || endpoint.send_in_order(&events, &source, &progress));
                sent.await.expect("sending does not panic")
            });
        }

        let mut delivered = Delivered { outcomes: vec![Outcome::Skipped; events.len()], failure: None };
        let mut server_errors = Vec::new();
        while let Some(sent) = requests.join_next().await {
            let (accepted, problem) = sent.expect("a request does not panic");
            if !accepted.is_empty() {
                task.progress();
            }
            for index in accepted {
                delivered.outcomes[index] = Outcome::Delivered;
            }

            match problem {
                None => {}
                Some((index, Problem::Event(reason))) => delivered.outcomes[index] = Outcome::Refused(reason),
                Some((index, Problem::Server(reason))) => server_errors.push((index, reason)),
                Some((_, Problem::Endpoint(failure))) => {
                    // The failure that asks for the longest pause counts.
                    let is_longer = |other: &Failure| other.retry_after < failure.retry_after;
                    if delivered.failure.as_ref().is_none_or(is_longer) {
                        delivered.failure = Some(failure);
                    }
                }
            }
        }

        // A server error can be due to its event or to the whole endpoint. That shows only now that all
        // results are in.
        self.judge(&mut delivered, server_errors);
        self.remember_attempts(events, &delivered);
        delivered
    }

    /// An event without a time gets that of its first attempt, so that all attempts are the same.
    fn with_time(&self, event: &Event) -> Event {
        let time = event.time.clone().unwrap_or_else(|| {
            self.first_attempts.get(&event.id).copied().unwrap_or_else(Timestamp::now).to_string()
        });
        Event { time: Some(time), ..event.clone() }
    }

    /// Decides whether errors of the server are due to the events or to the endpoint. One event never counts
    /// as a failed endpoint.
    fn judge(&mut self, delivered: &mut Delivered, server_errors: Vec<(usize, String)>) {
        if delivered.failure.is_none()
            && server_errors.len() > 1
            && !delivered.outcomes.contains(&Outcome::Delivered)
        {
            let reason = server_errors[0].1.clone();
            delivered.failure = Some(Failure { reason, retry_after: None });
        }
        self.is_failing = delivered.failure.is_some();
        if !self.is_failing {
            server_errors
                .into_iter()
                .for_each(|(index, reason)| delivered.outcomes[index] = Outcome::Refused(reason));
        }
    }

    /// Keeps the times of events that will be sent again.
    fn remember_attempts(&mut self, events: &[Event], delivered: &Delivered) {
        for (event, outcome) in events.iter().zip(&delivered.outcomes) {
            match outcome {
                Outcome::Delivered => drop(self.first_attempts.remove(&event.id)),
                Outcome::Refused(_) if event.time.is_none() => {
                    self.first_attempts.entry(event.id.clone()).or_insert_with(Timestamp::now);
                }
                _ => {}
            }
        }
    }
}

impl Endpoint {
    /// Sends events one after the other, until one fails. Each comes with its index in the delivery. Returns
    /// the indices of the accepted events, and the index and problem of the one that failed.
    fn send_in_order(
        &self,
        events: &[(usize, Event)],
        source: &str,
        progress: &Progress,
    ) -> (Vec<usize>, Option<(usize, Problem)>) {
        let mut accepted = Vec::new();
        for (index, event) in events {
            if progress.is_over.load(Ordering::Acquire) || progress.is_lost.load(Ordering::Acquire) {
                break;
            }
            let Err(problem) = self.send(event, source) else {
                progress.errors.store(0, Ordering::Release);
                accepted.push(*index);
                continue;
            };

            // Many server errors in a row mean that the endpoint is down, so the other requests stop too.
            let is_over = match &problem {
                Problem::Endpoint(_) => true,
                Problem::Server(_) => progress.errors.fetch_add(1, Ordering::AcqRel) + 1 >= PARALLEL,
                Problem::Event(_) => false,
            };
            progress.is_over.fetch_or(is_over, Ordering::AcqRel);
            return (accepted, Some((*index, problem)));
        }
        (accepted, None)
    }

    /// Posts one signed event. An error says whom to blame: the `Endpoint` takes no events now, it rejects
    /// this `Event`, or a `Server` error leaves open which of the two it is.
    fn send(&self, event: &Event, source: &str) -> Result<(), Problem> {
        let body = body(event).map_err(Problem::Event)?;
        let id = header_value(&(self.public_id)(&event.id));
        let now = Timestamp::now().as_second();
        let timestamp = now.to_string();
        let signature = self.secret.sign(&id, now, &body);

        let span = event.trace.clone().map(crate::event::Delivery::begin);
        let trace = span.as_ref().map(crate::event::Delivery::headers).unwrap_or_default();
        let mut headers = vec![
            ("content-type", "application/json"),
            ("webhook-id", &id),
            ("webhook-timestamp", &timestamp),
            ("webhook-signature", &signature),
            ("ce-source", source),
        ];
        headers.extend(trace.iter().map(|(name, value)| (*name, value.as_str())));

        let answer = self.client.post("", &headers, body.as_bytes());
        if let Some(span) = span {
            let error = match answer.as_ref().map(|answer| answer.status()) {
                Ok(200..=299) => None,
                Ok(status) => Some(status.to_string()),
                Err(_) => Some("no response".to_owned()),
            };
            span.end(&event.kind, &event.id, error.as_deref());
        }

        let endpoint_failure =
            |reason: String, retry_after| Err(Problem::Endpoint(Failure { reason, retry_after }));
        let answer = match answer {
            Ok(answer) => answer,
            Err(error @ (CallError::NotListening(_) | CallError::Unreachable(_))) => {
                return endpoint_failure(error.to_string(), None);
            }
            Err(error) => return Err(Problem::Server(error.to_string())),
        };

        let status = answer.status();
        let reason = format!("{} responds with status {status}", self.client.shown_url());
        match status {
            200..=299 => Ok(()),
            410 => endpoint_failure(reason, Some(RETRY_GONE)),
            429 | 503 => endpoint_failure(reason, answer.retry_after()),
            408 | 425 | 500.. => Err(Problem::Server(reason)),
            _ => Err(Problem::Event(reason)),
        }
    }
}

/// The payload stays as it is: another program could change large numbers.
fn body(event: &Event) -> Result<String, String> {
    let payload = event.payload.as_deref().unwrap_or(b"null");
    let not_json = |why: &dyn std::fmt::Display| format!("the payload is not JSON: {why}");
    let payload = std::str::from_utf8(payload).map_err(|error| not_json(&error))?;
    serde_json::from_str::<serde_json::Value>(payload).map_err(|error| not_json(&error))?;
    let text = |text: &str| serde_json::Value::from(text).to_string();
    let time = text(event.time.as_deref().unwrap_or_default());
    let headers = Some(event.own_headers()?).filter(|headers| !headers.is_empty());
    let headers =
        headers.map(|all| format!(r#""headers":{},"#, serde_json::Value::Object(all))).unwrap_or_default();
    Ok(format!(r#"{{"data":{},{headers}"timestamp":{time},"type":{}}}"#, payload.trim(), text(&event.kind)))
}

/// A string as the value of a header. Characters that are not allowed there are percent-encoded.
fn header_value(text: &str) -> String {
    let mut value = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_graphic() && byte != b'%' {
            value.push(char::from(byte));
        } else {
            value.push_str(&format!("%{byte:02X}"));
        }
    }
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of the specification's reference libraries.
    #[test]
    fn signatures_are_those_of_the_reference_libraries() {
        let secret = WebhookSecret::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let signature = secret.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#);
        assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
        assert!(WebhookSecret::parse("whsec_c2hvcnQ=").is_err());
        assert!(WebhookSecret::parse("\r\n").is_err());
    }

    #[test]
    fn each_secret_signs_while_it_is_replaced() {
        let (new, old) = ("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA");
        let sign = |text: &str| WebhookSecret::parse(text).unwrap().sign("id", 1, "{}");
        assert_eq!(sign(&format!("{new}\r\n{old}\r\n")), format!("{} {}", sign(new), sign(old)));
    }

    #[test]
    fn the_headers_of_a_row_are_in_the_body() {
        let body = |headers: &str| body(&Event { headers: Some(headers.into()), ..Event::default() });
        assert!(body(r#"{"tenant": "acme"}"#).unwrap().contains(r#""headers":{"tenant":"acme"},"#));
        assert!(!body("null").unwrap().contains("headers"));
        assert!(body("tenant=acme").unwrap_err().contains("--columns headers=-"));
    }

    #[test]
    fn the_payload_is_not_changed() {
        let event = Event {
            kind: "\"paid\"".into(),
            time: Some("2026-12-01T10:00:00Z".into()),
            payload: Some(b" {\"b\": 12345678901234567890123, \"a\": 1.10}".into()),
            ..Event::default()
        };
        let expected = r#"{"data":{"b": 12345678901234567890123, "a": 1.10},"timestamp":"2026-12-01T10:00:00Z","type":"\"paid\""}"#;
        assert_eq!(body(&event).unwrap(), expected);
        assert!(body(&Event { payload: Some(b"hello".into()), ..event }).unwrap_err().contains("not JSON"));
    }

    #[test]
    fn header_values_are_ascii() {
        assert_eq!(header_value("order-17"), "order-17");
        assert_eq!(header_value("김\n%"), "%EA%B9%80%0A%25");
    }
}
