//! The table of routes, and the way that every request takes to its handler.

use std::sync::Arc;

use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    handler::Handler,
    http::{HeaderMap, HeaderValue, Method, Uri},
    middleware::{self, Next},
    response::{IntoResponse, Redirect, Response},
    routing::{MethodFilter, MethodRouter, get, on},
};
use http_body_util::BodyExt;
use hyper::{StatusCode, header};

use self::RouteKind::{Claim, Command, Free, Question};
use crate::{
    App, BODY_BYTES, IMPORT_BYTES,
    caller::{
        access::{
            self, ACT_FOR_USER, ADMINISTER,
            Access::{self, Always, Anyone, Key, User},
            CANCEL, OPERATE, READ, READ_USER, REDEEM,
        },
        port::Port,
        session, wall_pass,
    },
    customers::{self, claims, event_page, streams, symbols},
    shop::{self, checkout, coupons},
    staff::{
        self, api_keys, campaigns, checks, clock, codes, dead_letters, draw, erasures, journal, ledger, live,
        ops, overview, pages, people, plans, refused_events, rehearsal, results, sagas, take_over, winners,
    },
    wire::{
        extract::{self, read_body, trace_of},
        names::{Names, list_ignored},
        problem::Problem,
        request_id,
        response::JSON,
    },
    write::{self, Plan, Write},
};

/// Largest body with the definition of a campaign, in bytes. It has room for the spaces of a file.
const DEFINITION_BYTES: usize = 1024 * 1024;

const GET: Method = Method::GET;
const POST: Method = Method::POST;
const PUT: Method = Method::PUT;
const DELETE: Method = Method::DELETE;

/// What a route does, and so what it takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouteKind {
    /// The event page or a probe. Links and load balancers add any query.
    Free,
    /// Reads, and has no body.
    Read,
    /// Has a body or a method that writes, but stores nothing.
    Question,
    /// A claim. It comes through the router only if its path is percent-encoded.
    Claim,
    /// Another step of a customer's order. The log has its request key and its sender, and it has no trial.
    Command,
    /// A write of staff: it has a trial, a stored answer for its request key, and an entry in the journal.
    Write,
}

/// A path with a method, who may call it, and what it takes. `openapi.json` has its names.
pub(crate) struct Route {
    kind: RouteKind,
    pub(crate) access: Access,
    pub(crate) method: Method,
    pub(crate) path: &'static str,
    handler: MethodRouter<Arc<App>>,
    body_bytes: usize,
    /// Whether its body has the time of an import.
    is_file: bool,
}

impl Route {
    fn up_to(self, body_bytes: usize) -> Route {
        Route { body_bytes, ..self }
    }

    fn file(self, body_bytes: usize) -> Route {
        Route { body_bytes, is_file: true, ..self }
    }
}

fn route<T: 'static>(
    kind: RouteKind,
    access: Access,
    method: Method,
    path: &'static str,
    handler: impl Handler<T, Arc<App>>,
) -> Route {
    let handler = on(MethodFilter::try_from(method.clone()).expect("an ordinary method"), handler);
    Route { kind, access, method, path, handler, body_bytes: BODY_BYTES, is_file: false }
}

fn read<T: 'static>(access: Access, path: &'static str, handler: impl Handler<T, Arc<App>>) -> Route {
    route(RouteKind::Read, access, GET, path, handler)
}

/// The handler only plans. [`write::run`] decides whether the plan is carried out.
fn write<F>(access: Access, method: Method, path: &'static str, plan: fn(Arc<Write>) -> F) -> Route
where
    F: Future<Output = Result<Plan, Problem>> + Send + 'static,
{
    let handler = move |State(app): State<Arc<App>>, request: Request| {
        write::run(app, request, Box::new(move |write| Box::pin(plan(write))))
    };
    route(RouteKind::Write, access, method, path, handler)
}

pub(crate) fn routes() -> impl Iterator<Item = Route> {
    campaign_routes().into_iter().chain(other_routes())
}

/// Method, path and kind of every route. Tests walk it.
pub fn route_table() -> Vec<(Method, &'static str, RouteKind)> {
    routes().map(|route| (route.method, route.path, route.kind)).collect()
}

fn campaign_routes() -> Vec<Route> {
    vec![
        write(Key(OPERATE), POST, "/v1/campaigns", plans::create).up_to(DEFINITION_BYTES),
        read(Anyone, "/v1/campaigns", campaigns::list),
        read(Anyone, "/v1/campaigns/{id}", campaigns::show),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/change", plans::change).up_to(DEFINITION_BYTES),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/apply", plans::apply).up_to(DEFINITION_BYTES),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/publish", plans::publish),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/draw", draw::draw),
        read(Key(READ_USER), "/v1/campaigns/{id}/draw/entries", draw::entries),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/restock", campaigns::restock),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/pause", campaigns::pause),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/resume", campaigns::resume),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/close", campaigns::close),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/codes", codes::import).file(IMPORT_BYTES),
        read(Key(OPERATE), "/v1/campaigns/{id}/codes", codes::list),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/codes/remove", codes::remove).file(IMPORT_BYTES),
        read(Key(READ_USER), "/v1/campaigns/{id}/changes", journal::changes),
        read(Anyone, "/v1/campaigns/{id}/status", event_page::status),
        read(Anyone, "/v1/campaigns/{id}/choices", customers::choices::show),
        route(Free, Anyone, GET, "/e/{id}", event_page::show),
        route(Free, Anyone, POST, "/e/{id}", event_page::press),
        read(Anyone, "/v1/campaigns/{id}/opening", customers::presses::opening),
        read(Key(READ_USER), "/v1/campaigns/{id}/presses", staff::presses::of_user),
        read(Key(READ_USER), "/v1/campaigns/{id}/coupons", coupons::of_campaign),
        read(Anyone, "/v1/campaigns/{id}/events", streams::events),
        route(Claim, claims::ACCESS, POST, claims::PATH, claims::routed),
        read(User(READ_USER), "/v1/campaigns/{id}/claims/{user}", claims::show),
        route(Command, User(ACT_FOR_USER), POST, "/v1/campaigns/{id}/claims/{user}/confirm", claims::confirm),
        route(Command, User(ACT_FOR_USER), POST, "/v1/campaigns/{id}/claims/{user}/cancel", claims::cancel),
        read(Key(READ_USER), "/v1/campaigns/{id}/live", live::show),
        route(Question, Key(OPERATE), POST, "/v1/campaigns/{id}/proof", live::prove),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/rehearsal", rehearsal::rehearse),
        read(Key(READ_USER), "/v1/campaigns/{id}/wall-pass", wall_pass::show),
        read(Key(READ_USER), "/v1/campaigns/{id}/checks", checks::show),
        read(Key(READ), "/v1/campaigns/{id}/page", pages::show),
        write(Key(OPERATE), PUT, "/v1/campaigns/{id}/page", pages::replace),
        write(Key(OPERATE), POST, "/v1/pictures", pages::add_picture).file(pages::PICTURE_BYTES),
        route(Question, Key(OPERATE), POST, "/v1/code-files", codes::preview).file(IMPORT_BYTES),
        read(Key(READ_USER), "/v1/campaigns/{id}/results", results::show),
        read(Key(READ_USER), "/v1/campaigns/{id}/winners", winners::list),
        read(Key(READ_USER), "/v1/campaigns/{id}/winners.xlsx", winners::export),
        route(Question, Anyone, POST, "/v1/symbols", symbols::make),
    ]
}

fn other_routes() -> Vec<Route> {
    vec![
        read(Key(READ), "/v1/coupons/{code}", coupons::show),
        route(Command, Key(REDEEM), POST, "/v1/coupons/{code}/redeem", checkout::redeem),
        write(Key(REDEEM), POST, "/v1/coupons/{code}/unredeem", checkout::unredeem),
        write(Key(CANCEL), POST, "/v1/coupons/{code}/cancel", checkout::cancel),
        read(User(READ_USER), "/v1/users/{user}/coupons", coupons::of_user),
        write(Key(ADMINISTER), POST, "/v1/api-keys", api_keys::create),
        read(Key(ADMINISTER), "/v1/api-keys", api_keys::list),
        write(Key(ADMINISTER), DELETE, "/v1/api-keys/{name}", api_keys::revoke),
        read(Key(OPERATE), "/v1/dead-letters", dead_letters::list),
        read(Key(OPERATE), "/v1/dead-letters/{topic}", dead_letters::show),
        write(Key(OPERATE), POST, "/v1/dead-letters/{topic}/replay", dead_letters::replay),
        write(Key(OPERATE), POST, "/v1/dead-letters/{topic}/drop", dead_letters::drop),
        read(Key(READ_USER), "/v1/sagas", sagas::list),
        write(Key(OPERATE), POST, "/v1/sagas", sagas::act),
        route(Command, Key(ACT_FOR_USER), POST, "/v1/sagas/{saga}", shop::sagas::start),
        read(Key(READ_USER), "/v1/sagas/{saga}", sagas::show),
        read(Key(READ_USER), "/v1/take-over", take_over::show),
        write(Key(OPERATE), POST, "/v1/take-over/receipts", take_over::receipts),
        route(Question, Key(OPERATE), POST, "/v1/audit", ops::audit),
        read(Key(READ_USER), "/v1/overview", overview::show),
        read(Key(READ), "/v1/people", people::find),
        read(Key(OPERATE), "/v1/refused-events", refused_events::list),
        write(Key(OPERATE), POST, "/v1/refused-events", refused_events::retry),
        read(Key(OPERATE), "/v1/refused-events/{id}", refused_events::show),
        write(Key(OPERATE), DELETE, "/v1/refused-events/{id}", refused_events::skip),
        read(Key(READ_USER), "/v1/ledger", ledger::show),
        read(Key(READ_USER), "/v1/actions", journal::actions),
        read(Key(READ_USER), "/v1/journal", journal::list),
        route(Question, Anyone, POST, "/v1/session", session::sign_in),
        read(Anyone, "/v1/session", session::show),
        route(Question, Anyone, DELETE, "/v1/session", session::sign_out),
        read(Always, "/v1/clock", clock::show),
        write(Key(OPERATE), POST, "/v1/clock/advance", clock::advance),
        read(Always, "/v1/keys", ops::keys),
        read(Always, "/v1/openapi.json", ops::openapi),
        route(Free, Always, GET, "/healthz", ops::health),
        route(Free, Always, GET, "/readyz", ops::ready),
        route(Free, Always, GET, "/metrics", ops::metrics),
        write(Key(OPERATE), POST, "/v1/erasures", erasures::start),
        read(Key(OPERATE), "/v1/erasures/{id}", erasures::show),
    ]
}

/// The files of the console. Everybody may read them, because the data come from the routes above.
async fn console(uri: Uri, headers: HeaderMap) -> Response {
    let Some(file) = uri.path().strip_prefix("/console/") else {
        // Relative, because a gateway may add a prefix.
        return Redirect::permanent("console/").into_response();
    };
    match dibs_console::respond(file, &headers) {
        Some(response) => response.map(Body::new),
        None => Problem::no_such_route().into_response(),
    }
}

pub(crate) fn router(app: &Arc<App>, port: Port) -> Router {
    let mut router = Router::new();
    for route in routes().filter(|route| port.serves(route.path)) {
        let names = (route.kind != Free)
            .then(|| Names::of(&route.method, route.path).expect("openapi.json has every route"));
        let (access, handler) = (port.restrict(route.access), route.handler.clone());
        let entrance = Arc::new(Entrance { app: app.clone(), access, names, route });
        router = router
            .route(entrance.route.path, handler.route_layer(middleware::from_fn_with_state(entrance, enter)));
    }
    let console_paths: &[&str] = match port {
        Port::Main => &["/console", "/console/", "/console/{*file}"],
        // The event page has the same icon.
        Port::Public => &["/console/icon.svg"],
    };
    for path in console_paths {
        router = router.route(path, get(console));
    }
    router
        .fallback(event_page::file)
        .method_not_allowed_fallback(|| async {
            Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", "This route has other methods")
        })
        .with_state(app.clone())
}

/// A route at one port.
struct Entrance {
    app: Arc<App>,
    route: Route,
    access: Access,
    names: Option<&'static Names>,
}

/// Middleware of every route.
async fn enter(State(entrance): State<Arc<Entrance>>, mut request: Request, next: Next) -> Response {
    let (path, method) = (entrance.route.path, request.method().clone());
    let answer = async {
        match access::authorize(&entrance.app, entrance.access, &mut request).await {
            Ok(caller) => request.extensions_mut().insert(caller),
            Err(problem) => return problem.into_response(),
        };
        let trace = trace_of(request.headers());
        // The path can contain a user id or a coupon code.
        let name = trace.map(|_| format!("{} {path}", request.method()));
        let status = |response: &Response| {
            let code = || response.status().as_u16().to_string().into();
            // For OpenTelemetry, a 4xx is a failure of the caller and not of the server.
            let error = response.status().is_server_error().then(|| (dibs_trace::ERROR_TYPE, code()));
            [("dibs.status", code())].into_iter().chain(error).collect()
        };
        let answer = async { entrance.receive(request, next).await.into_response() };
        dibs_trace::serve(trace, &name.unwrap_or_default(), answer, status).await
    };
    request_id::identify(method, path, answer).await
}

impl Entrance {
    /// A draft is hidden last, so that every earlier refusal is that of an unknown campaign. A claim does both itself.
    async fn run(&self, mut request: Request, next: Next) -> Result<Response, Problem> {
        if self.route.kind != Claim {
            access::hide_draft(&self.app, self.access, self.route.path, &mut request).await?;
        }
        Ok(next.run(request).await)
    }

    /// Reads the body, checks all names, and lists the ignored ones in the answer.
    async fn receive(&self, mut request: Request, next: Next) -> Result<Response, Problem> {
        let (route, timeouts) = (&self.route, &self.app.timeouts);
        let Some(names) = self.names else { return self.run(request, next).await };
        if route.kind == RouteKind::Read {
            let ignored = names.check(request.uri(), request.headers(), None)?.ignored;
            return Ok(with_header(self.run(request, next).await?, &ignored));
        }
        let within = if route.is_file { timeouts.import } else { timeouts.body };
        let mut body = read_body(std::mem::take(request.body_mut()), route.body_bytes, within).await?;
        let mut ignored = Vec::new();
        // A claim checks its names itself, on all its paths.
        if route.kind != Claim {
            let mut checked = names.check(request.uri(), request.headers(), Some(&body))?;
            body = checked.new_body.take().map_or(body, Into::into);
            ignored = std::mem::take(&mut checked.ignored);
            request.extensions_mut().insert(checked);
        }
        request.extensions_mut().insert(extract::Body(body));
        let response = self.run(request, next).await?;
        if ignored.is_empty() || response.headers().get(header::CONTENT_TYPE) != Some(&JSON) {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let mut json = body.collect().await.expect("JSON is in one piece").to_bytes().to_vec();
        list_ignored(&mut json, &ignored);
        let mut response = Response::from_parts(head, json.into());
        response.headers_mut().remove(header::CONTENT_LENGTH);
        Ok(response)
    }
}

/// Lists the ignored names of a read, whose answer need not be JSON.
fn with_header(mut response: Response, ignored: &[String]) -> Response {
    if !ignored.is_empty() {
        // Gateways allow only a few KB for all headers.
        let listed: String = ignored.join(", ").escape_default().take(1_000).collect();
        response.headers_mut().insert("dibs-ignored", HeaderValue::try_from(listed).expect("it is escaped"));
    }
    response
}
