//! Request handlers. Each file handles one Kafka API or a family of related APIs. The `apis!` table below
//! maps an API key and its supported versions to a handler.

mod acls;
mod alter_configs;
mod api_versions;
mod authorize;
mod client_quotas;
mod cluster;
mod configs;
mod consumer_groups;
mod create_partitions;
mod create_topics;
mod delete_records;
mod delete_topics;
mod fetch;
mod fetch_response;
pub(crate) mod fetch_sessions;
mod find_coordinator;
mod groups;
mod init_producer_id;
mod leaders;
mod list_offsets;
mod log_dirs;
mod membership;
mod metadata;
mod offsets;
mod produce;
mod sasl;
mod scram_credentials;
mod stale_consumers;
mod topic_partitions;
mod txn;
mod txn_admin;
mod txn_offsets;

use std::{
    fmt,
    future::Future,
    pin::Pin,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::{Bytes, BytesMut};
use kafka_protocol::{
    ResponseError,
    messages::{ProduceRequest, TopicName},
    protocol::{Decodable, StrBytes},
};

use crate::{
    client::{Client, Hangup},
    clock,
    quota::Quota,
    shared::Shared,
    wire::{Reply, RequestHeader, Response, Versions, next_frame, schema},
};

/// A request whose response is being computed.
pub(crate) struct PendingResponse {
    /// Resolves to the response. `None` means that the request has no response (Produce with acks=0).
    pub(crate) future: Pin<Box<dyn Future<Output = Result<Option<Reply>, Hangup>> + Send>>,
    /// Whether the next request of the connection may start before this one has its response.
    pub(crate) pipelined: bool,
    /// Whether the response waits for other clients, for example for new records or for group members.
    pub(crate) is_long_poll: bool,
}

/// API keys of Fetch, JoinGroup and SyncGroup. Their responses wait for other clients.
const LONG_POLLS: [i16; 3] = [1, 11, 14];

/// Broker state, connection and request version that a handler needs besides the request itself.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) shared: Arc<Shared>,
    pub(crate) client: Arc<Client>,
    pub(crate) client_id: String,
    pub(crate) version: i16,
}

impl Context {
    fn client_name(&self) -> crate::group_starts::ClientName {
        (self.client.host.clone(), self.client_id.clone())
    }
}

/// A request whose body is not decoded yet.
struct UndecodedRequest {
    cx: Context,
    correlation: i32,
    body: Bytes,
}

macro_rules! apis {
    ($($key:literal $min:literal..=$max:literal => $handler:expr;)*) => {
        /// Supported APIs as (key, versions), except Produce, which has its own version constants.
        pub(crate) const SUPPORTED_APIS: &[(i16, Versions)] = &[$(($key, Versions($min, $max)),)*];

        fn dispatch(key: i16, call: UndecodedRequest) -> Result<PendingResponse, Hangup> {
            match key {
                0 => produce::begin(call),
                $($key => call.run($handler, LONG_POLLS.contains(&key)),)*
                _ => Err(Hangup::Refused(format!("API {key} is not supported"))),
            }
        }

        /// Decodes a body and discards the result.
        fn decode_only(key: i16, body: &mut Bytes, version: i16) -> Result<(), Hangup> {
            match key {
                0 => decode::<ProduceRequest>(body, version).map(drop),
                $($key => decode_for($handler, body, version),)*
                _ => Err(Hangup::Refused(format!("API {key} is not supported"))),
            }
        }
    };
}

apis! {
    1 4..=18 => fetch::handle;
    2 1..=10 => list_offsets::handle;
    3 0..=13 => metadata::handle;
    8 2..=10 => offsets::commit;
    9 1..=10 => offsets::fetch;
    10 0..=6 => find_coordinator::handle;
    11 0..=9 => membership::join;
    12 0..=4 => membership::heartbeat;
    13 0..=5 => membership::leave;
    14 0..=5 => membership::sync;
    15 0..=6 => groups::describe;
    16 0..=5 => groups::list;
    17 0..=1 => sasl::handshake;
    18 0..=4 => api_versions::handle;
    19 2..=7 => create_topics::handle;
    20 1..=6 => delete_topics::handle;
    21 0..=2 => delete_records::handle;
    22 0..=5 => init_producer_id::handle;
    23 2..=4 => list_offsets::leader_epoch_ends;
    24 0..=5 => txn::add_partitions;
    25 0..=4 => txn::add_offsets;
    26 0..=5 => txn::end;
    27 1..=1 => txn_admin::write_markers;
    28 0..=5 => txn_offsets::handle;
    29 1..=3 => acls::describe;
    30 1..=3 => acls::create;
    31 1..=3 => acls::delete;
    32 1..=4 => configs::describe;
    33 0..=2 => alter_configs::replace;
    34 1..=2 => log_dirs::alter;
    35 1..=4 => log_dirs::describe;
    36 0..=2 => sasl::authenticate;
    37 0..=3 => create_partitions::handle;
    42 0..=2 => groups::delete;
    43 0..=2 => leaders::elect;
    44 0..=1 => alter_configs::update;
    45 0..=1 => leaders::reassign;
    46 0..=0 => leaders::list_reassignments;
    47 0..=0 => offsets::delete;
    48 0..=1 => client_quotas::describe;
    49 0..=1 => client_quotas::alter;
    50 0..=0 => scram_credentials::describe;
    51 0..=0 => scram_credentials::alter;
    55 0..=2 => cluster::describe_quorum;
    60 0..=2 => cluster::describe;
    61 0..=0 => txn_admin::describe_producers;
    65 0..=0 => txn_admin::describe;
    66 0..=2 => txn_admin::list;
    68 0..=1 => consumer_groups::heartbeat;
    69 0..=1 => consumer_groups::describe;
    74 0..=1 => configs::list;
    75 0..=0 => topic_partitions::describe;
}

/// Decodes a request and starts its handler. An error closes the connection, as in Kafka.
pub(crate) fn begin(
    shared: &Arc<Shared>,
    client: &Arc<Client>,
    frame: Bytes,
) -> Result<PendingResponse, Hangup> {
    if client.auth().expects_raw_token() {
        return sasl::handle_raw_token(shared, client, &frame);
    }
    let (header, body) = match parse(frame)? {
        Parsed::Request(header, body) => (header, body),
        Parsed::UnknownApiVersions(correlation) => return api_versions::unsupported(correlation),
    };
    let RequestHeader { key, version, correlation, client_id } = header;
    sasl::check_allowed(&client.auth(), key, clock::mono_ms())?;
    let client_id = client_id.unwrap_or_default();
    let cx = Context { shared: shared.clone(), client: client.clone(), client_id, version };
    if !shared.quotas.limits(Quota::Request) {
        return dispatch(key, UndecodedRequest { cx, correlation, body });
    }
    let began = Instant::now();
    let pending = dispatch(key, UndecodedRequest { cx: cx.clone(), correlation, body })?;
    Ok(charge_processing_time(cx, pending, began.elapsed()))
}

/// Charges the processing time of a request to the client's request quota.
fn charge_processing_time(cx: Context, pending: PendingResponse, mut spent: Duration) -> PendingResponse {
    let PendingResponse { mut future, pipelined, is_long_poll } = pending;
    let future = std::future::poll_fn(move |context| {
        let began = Instant::now();
        let polled = future.as_mut().poll(context);
        spent += began.elapsed();
        if polled.is_ready() {
            cx.charge(Quota::Request, spent.as_secs_f64() * 100.0);
        }
        polled
    });
    PendingResponse { future: Box::pin(future), pipelined, is_long_poll }
}

/// The content of a complete frame.
enum Parsed {
    Request(RequestHeader, Bytes),
    /// An ApiVersions request in an unsupported version, with its correlation id.
    UnknownApiVersions(i32),
}

fn parse(mut frame: Bytes) -> Result<Parsed, Hangup> {
    let mut header = RequestHeader::read_start(&mut frame)?;
    let RequestHeader { key, version, .. } = header;
    let unsupported = || Hangup::Refused(format!("API {key} version {version} is not supported"));

    let schema = schema(key).ok_or_else(unsupported)?;
    // A client must be able to find out the supported versions, even if it asks in a newer one.
    if key == api_versions::KEY && !schema.versions.has(version) {
        return Ok(Parsed::UnknownApiVersions(header.correlation));
    }
    if !accepted_versions(key).is_some_and(|versions| versions.has(version)) {
        return Err(unsupported());
    }

    header.read_rest(&mut frame, schema.is_flexible(version))?;
    schema.check(&frame, version)?;
    Ok(Parsed::Request(header, frame))
}

/// Parses a stream of frames as a connection does, but calls no handlers. Returns the number of requests.
///
/// Malformed input is an error. It must never cause a panic or use much more memory than was sent. For
/// fuzzing.
pub fn read_requests(stream: &[u8]) -> Result<usize, String> {
    let mut buffer = BytesMut::from(stream);
    let mut count = 0;
    while let Some(frame) = next_frame(&mut buffer, stream.len()).map_err(|e| e.to_string())? {
        if let Parsed::Request(header, mut body) = parse(frame).map_err(|e| e.to_string())? {
            decode_only(header.key, &mut body, header.version).map_err(|e| e.to_string())?;
        }
        count += 1;
    }
    Ok(count)
}

/// The versions that the broker accepts for an API.
fn accepted_versions(key: i16) -> Option<Versions> {
    if key == produce::KEY {
        return Some(produce::VERSIONS);
    }
    SUPPORTED_APIS.iter().find(|(k, _)| *k == key).map(|(_, versions)| *versions)
}

fn decode<R: Decodable>(body: &mut Bytes, version: i16) -> Result<R, Hangup> {
    R::decode(body, version).map_err(|e| Hangup::Refused(e.to_string()))
}

/// Decodes a body as the request type of a handler.
fn decode_for<Req: Decodable, F>(
    _: impl FnOnce(Context, Req) -> F,
    body: &mut Bytes,
    version: i16,
) -> Result<(), Hangup> {
    decode::<Req>(body, version).map(drop)
}

impl UndecodedRequest {
    fn decode<R: Decodable>(&mut self) -> Result<R, Hangup> {
        decode(&mut self.body, self.cx.version)
    }

    fn run<Req, Res, F>(
        mut self,
        handler: impl FnOnce(Context, Req) -> F + Send + 'static,
        is_long_poll: bool,
    ) -> Result<PendingResponse, Hangup>
    where
        Req: Decodable + Send + 'static,
        Res: Response + Send,
        F: Future<Output = Res> + Send,
    {
        let request = self.decode::<Req>()?;
        let correlation = self.correlation;
        let version = self.cx.version;
        let future = async move {
            let response = handler(self.cx, request).await;
            Reply::frame(correlation, version, &response).map(Some).map_err(unencodable)
        };
        Ok(PendingResponse { future: Box::pin(future), pipelined: false, is_long_poll })
    }
}

fn unencodable(what: String) -> Hangup {
    tracing::error!("a response could not be written: {what}");
    Hangup::Unencodable(what)
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} version {}", self.client_id, self.version)
    }
}

/// An error code and its message for the client.
type Refusal = (ResponseError, String);

/// An error with its standard message.
fn refusal(error: ResponseError) -> Refusal {
    (error, error.to_string())
}

/// An `INVALID_REQUEST` error with a message.
fn invalid_request(why: impl Into<String>) -> Refusal {
    (ResponseError::InvalidRequest, why.into())
}

/// Converts text to the codec's string type.
fn text(s: impl Into<String>) -> StrBytes {
    StrBytes::from_string(s.into())
}

/// Converts a topic name to the codec's type.
fn topic_name(s: &str) -> TopicName {
    TopicName(text(s))
}

/// The protocol's error code of a result; 0 for success.
fn error_code<T>(result: &Result<T, ResponseError>) -> i16 {
    result.as_ref().err().map_or(0, ResponseError::code)
}

/// Runs blocking disk work on tokio's blocking pool.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ResponseError> + Send + 'static,
) -> Result<T, ResponseError> {
    tokio::task::spawn_blocking(work).await.unwrap_or(Err(ResponseError::UnknownServerError))
}

#[cfg(test)]
mod tests;
