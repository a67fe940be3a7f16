//! The way that every request takes to its handler.

use std::sync::Arc;

use axum::{
    Router,
    body::{Body, HttpBody},
    extract::{Request, State},
    http::{HeaderMap, Uri},
    middleware::{self, Next},
    response::{IntoResponse, Redirect, Response},
    routing::{any, get},
};
use bytes::Bytes;
use hyper::{Method, header};

use crate::{
    RouteState,
    caller::{
        access::{self, Access},
        port::Port,
    },
    customers::event_page,
    route::{
        Route,
        RouteKind::{self, Claim, Free},
        Shared,
    },
    table::routes,
    upload::Share,
    wire::{
        extract::{self, read_body, trace_of},
        names::{Names, check_repeated_names},
        problem::{Problem, ProblemType},
        request_id,
    },
    write_log::WriteLog,
};

/// The files of the console. Everybody may read them, because the data come from the API.
async fn console(uri: Uri, headers: HeaderMap) -> Response {
    let Some(file) = uri.path().strip_prefix("/console/") else {
        // Relative, because a reverse proxy may add a prefix.
        return Redirect::permanent("console/").into_response();
    };
    match dibs_console::respond(file, &headers) {
        Some(response) => response.map(Body::new),
        None => Problem::no_such_route().into_response(),
    }
}

/// Leads a browser to the console. Programs get the 404 that they may rely on.
async fn root(headers: HeaderMap) -> Response {
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    if accepted.is_some_and(|types| types.contains("text/html")) {
        return Redirect::to("console/").into_response();
    }
    Problem::no_such_route().detail("the console is at /console/, and the API at /v1/").into_response()
}

/// Builds the router with the routes that a port serves.
pub fn router(app: &Arc<RouteState>, port: Port) -> Router {
    let mut router = Router::new();
    for route in routes().filter(|route| port.serves(route.path)) {
        let path = route.path;
        let handler = route.handler.clone();
        // The parameter and field names that the route takes. A `Free` route accepts any query.
        let names = (route.kind != Free)
            .then(|| Names::of(&route.method, path).expect("openapi.json has every route"));
        let entrance = Entrance { app: app.clone(), access: port.restrict(route.access), names, route };

        let entrance = middleware::from_fn_with_state(Arc::new(entrance), enter);
        router = router.route(path, handler.route_layer(entrance));
    }

    if matches!(port, Port::Main) {
        for path in ["/console", "/console/", "/console/{*file}"] {
            router = router.route(path, get(console));
        }
        router = router.route("/", any(root));
    }

    router
        .fallback(event_page::file)
        .method_not_allowed_fallback(|| async { Problem::new(ProblemType::MethodNotAllowed) })
        .with_state(Shared(app.clone()))
}

/// A route at one port.
struct Entrance {
    app: Arc<RouteState>,
    route: Route,
    access: Access,
    names: Option<&'static Names>,
}

/// Middleware of every route. It admits the caller before the body is read, and traces the request.
async fn enter(State(entrance): State<Arc<Entrance>>, mut request: Request, next: Next) -> Response {
    let path = entrance.route.path;
    let method = request.method().clone();

    if method == Method::GET && Port::Public.serves(path) {
        drop_cache_buster(request.uri_mut());
    }

    let answer = async {
        let admitted = match entrance.route.kind {
            // `authorize` can wait for the end of a shared log. A batch skips that, because only its refused
            // claims need to wait.
            RouteKind::Batch => entrance.app.admit(entrance.access, request.headers()).await,
            _ => access::authorize(&entrance.app, entrance.access, &mut request).await,
        };
        match admitted {
            Ok(caller) => request.extensions_mut().insert(caller),
            Err(problem) => return entrance.reject(&request, problem).into_response(),
        };

        let trace = trace_of(request.headers());
        // The span gets the route's pattern, because the real path can contain a user id or a coupon code.
        let span_name = trace.as_ref().map(|_| format!("{} {path}", request.method()));
        let span_attributes = |response: &Response| {
            let code = || response.status().as_u16().to_string().into();
            // For OpenTelemetry, a 4xx is a failure of the caller and not of the server.
            let error = response.status().is_server_error().then(|| (dibs_trace::ERROR_TYPE, code()));
            [("dibs.status", code())].into_iter().chain(error).collect()
        };
        let handling = async { entrance.receive(request, next).await.into_response() };
        dibs_trace::serve(trace, &span_name.unwrap_or_default(), handling, span_attributes).await
    };

    with_time(request_id::identify(method, path, answer).await)
}

/// Removes the parameter `_`, which jQuery adds to defeat caches. It means nothing, and a page cannot always
/// turn it off.
fn drop_cache_buster(uri: &mut Uri) {
    let is_buster = |pair: &str| pair.split('=').next() == Some("_");
    let pairs = uri.query().unwrap_or_default().split('&');
    if pairs.clone().any(is_buster) {
        let others = Vec::from_iter(pairs.filter(|pair| !is_buster(pair))).join("&");
        *uri = format!("{}?{others}", uri.path()).parse().expect("a part of a URI is a URI");
    }
}

/// Adds the time by which event pages set their clocks. A response that a cache may keep has none, because it
/// would be old.
fn with_time(mut response: Response) -> Response {
    if !response.headers().contains_key(header::CACHE_CONTROL) {
        response.headers_mut().insert("dibs-time", dibs_flow::now().0.into());
    }
    response
}

impl Entrance {
    /// Logs why a write does not reach its handler, and hands the problem back. Reads and claims get no line.
    fn reject(&self, request: &Request, problem: Problem) -> Problem {
        let is_command_of_shop =
            self.route.kind == RouteKind::Command && matches!(self.route.access, Access::Key(_));
        if self.route.kind == RouteKind::Write || is_command_of_shop {
            return WriteLog::of_request(request, self.route.path).rejected(problem);
        }
        problem
    }

    /// A draft is hidden last, so that every earlier refusal is that of an unknown campaign. A claim does
    /// both itself.
    async fn run(&self, mut request: Request, next: Next) -> Result<Response, Problem> {
        if self.route.kind != Claim {
            access::hide_draft(&self.app, self.access, self.route.path, &mut request).await?;
        }
        Ok(next.run(request).await)
    }

    /// Reads the body, checks the names of the request's parameters and fields, and runs the handler.
    async fn receive(&self, mut request: Request, next: Next) -> Result<Response, Problem> {
        // A `Free` route has no names to check.
        let Some(names) = self.names else { return self.run(request, next).await };

        // An uploaded file counts against a memory budget. `_share` holds its part until the handler has
        // ended.
        let received = self.read_body(std::mem::take(request.body_mut())).await;
        let (mut body, _share) = received.map_err(|problem| self.reject(&request, problem))?;

        if self.route.is_saved_text {
            body = saved_text_as_json(request.headers(), &body)
                .map_err(|problem| self.reject(&request, problem))?;
        }
        if self.route.kind != RouteKind::Batch && !self.route.is_file {
            check_repeated_names(&body).map_err(|problem| self.reject(&request, problem))?;
        }

        // The handler of a claim checks the names itself, because most claims bypass this router.
        if self.route.kind != Claim {
            let checked = names.check(request.uri(), request.headers(), &body);
            let mut checked = checked.map_err(|problem| self.reject(&request, problem))?;
            body = checked.new_body.take().map_or(body, Into::into);
            request.extensions_mut().insert(checked);
        }
        request.extensions_mut().insert(extract::Body(body));

        self.run(request, next).await
    }

    async fn read_body(&self, body: Body) -> Result<(Bytes, Option<Share<'_>>), Problem> {
        let most_bytes = self.route.body_bytes;
        let timeouts = &self.app.timeouts;
        if self.route.kind == RouteKind::Read {
            // Event pages poll without a body, and need no timer for it.
            if body.is_end_stream() {
                return Ok((Bytes::new(), None));
            }
            let body = read_body(body, most_bytes, timeouts.body).await;
            return Ok((body.map_err(|_| Problem::invalid("this route takes no body"))?, None));
        }
        if !self.route.is_file {
            return Ok((read_body(body, most_bytes, timeouts.body).await?, None));
        }

        let (file, share) = self.app.uploads.receive(body, most_bytes, timeouts.import).await?;
        Ok((file, Some(share)))
    }
}

/// The JSON of a definition that a client has sent as it was saved.
fn saved_text_as_json(headers: &HeaderMap, body: &[u8]) -> Result<Bytes, Problem> {
    let text = dibs_setting_file::decode(body)
        .ok_or_else(|| Problem::invalid("the body is not UTF-8. Save the file as UTF-8"))?;

    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let media_type = content_type.and_then(|text| text.split(';').next()).unwrap_or_default();
    if !media_type.trim().eq_ignore_ascii_case("application/toml") {
        return Ok(text.into());
    }
    dibs_definition::toml_as_json(&text).map(Bytes::from).map_err(Problem::invalid)
}
