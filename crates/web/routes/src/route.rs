//! What the table says about a route: who may call it, what it takes, and what it answers.

use std::sync::Arc;

use axum::{
    extract::{FromRef, Request, State},
    handler::Handler,
    http::Method,
    routing::{MethodFilter, MethodRouter, on},
};
use dibs_http::{App, BODY_BYTES};
use schemars::{JsonSchema, Schema, SchemaGenerator};

use crate::{
    RouteState,
    caller::access::Access,
    wire::problem::{Problem, ProblemType},
    write::{self, PreparedWrite, Write},
};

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
    /// Several claims, each with its own idempotency key.
    Batch,
    /// Another step of a customer's order. The log has its idempotency key and its sender, and it has no dry
    /// run.
    Command,
    /// A write of staff: it has a dry run, a stored response for its idempotency key, and an entry in the
    /// journal.
    Write,
}

/// The state of the router. A handler takes the [`RouteState`], or only the [`App`].
#[derive(Clone)]
pub(crate) struct Shared(pub(crate) Arc<RouteState>);

impl FromRef<Shared> for Arc<RouteState> {
    fn from_ref(shared: &Shared) -> Arc<RouteState> {
        shared.0.clone()
    }
}

impl FromRef<Shared> for Arc<App> {
    fn from_ref(shared: &Shared) -> Arc<App> {
        shared.0.front.clone()
    }
}

/// Makes the schema of a type.
pub(crate) type Describe = fn(&mut SchemaGenerator) -> Schema;

/// A body of a request or a response.
#[derive(Clone, Copy)]
pub(crate) enum Content {
    Json(Describe),
    /// Its media type, and what it is.
    Other(&'static str, &'static str),
}

/// A path with a method.
pub(crate) struct Route {
    pub(crate) kind: RouteKind,
    pub(crate) access: Access,
    pub(crate) method: Method,
    pub(crate) path: &'static str,
    pub(crate) handler: MethodRouter<Shared>,
    pub(crate) body_bytes: usize,
    /// Whether its body has the time of an import.
    pub(crate) is_file: bool,
    /// Whether its body is a text as an editor has saved it: JSON or TOML, perhaps with a byte order mark.
    pub(crate) is_saved_text: bool,
    pub(crate) operation: Operation,
}

/// The part of a route that only the OpenAPI document needs. The event page has no `id`, and is no operation.
#[derive(Default)]
pub(crate) struct Operation {
    pub(crate) id: &'static str,
    pub(crate) tag: &'static str,
    pub(crate) summary: &'static str,
    pub(crate) note: &'static str,
    pub(crate) queries: Vec<Describe>,
    /// What the parameters besides `queries` are. Empty if it takes none.
    pub(crate) other_parameters: &'static str,
    pub(crate) body: Option<Content>,
    pub(crate) is_body_optional: bool,
    pub(crate) answer: Option<Content>,
    /// The statuses of success, and their meanings. Without any, the status is 200.
    pub(crate) statuses: Vec<(u16, &'static str)>,
    /// Those that do not follow from kind, access and path.
    pub(crate) problems: Vec<ProblemType>,
    pub(crate) is_revised: bool,
    pub(crate) is_before_creation: bool,
    pub(crate) is_for_backend: bool,
}

pub(crate) fn route<T: 'static>(
    kind: RouteKind,
    access: Access,
    method: Method,
    path: &'static str,
    handler: impl Handler<T, Shared>,
) -> Route {
    let handler = on(MethodFilter::try_from(method.clone()).expect("an ordinary method"), handler);
    Route {
        kind,
        access,
        method,
        path,
        handler,
        body_bytes: BODY_BYTES,
        is_file: false,
        is_saved_text: false,
        operation: Operation::default(),
    }
}

pub(crate) fn read<T: 'static>(
    access: Access,
    path: &'static str,
    handler: impl Handler<T, Shared>,
) -> Route {
    route(RouteKind::Read, access, Method::GET, path, handler)
}

/// The handler only prepares the write. [`write::run`] decides whether it is carried out.
pub(crate) fn write<F>(
    access: Access,
    method: Method,
    path: &'static str,
    prepare: fn(Arc<Write>) -> F,
) -> Route
where
    F: Future<Output = Result<PreparedWrite, Problem>> + Send + 'static,
{
    let handler = move |State(app): State<Arc<RouteState>>, request: Request| {
        write::run(app, path, request, Box::new(move |write| Box::pin(prepare(write))))
    };
    route(RouteKind::Write, access, method, path, handler)
}

impl Route {
    fn set(mut self, change: impl FnOnce(&mut Operation)) -> Route {
        change(&mut self.operation);
        self
    }

    /// Generated clients call their classes and methods after `tag` and `id`, so both are stable.
    pub(crate) fn named(self, tag: &'static str, id: &'static str, summary: &'static str) -> Route {
        self.set(|operation| (operation.tag, operation.id, operation.summary) = (tag, id, summary))
    }

    /// A shop's backend calls it, so it is part of a small generated client.
    pub(crate) fn for_backend(self) -> Route {
        self.set(|operation| operation.is_for_backend = true)
    }

    pub(crate) fn note(self, note: &'static str) -> Route {
        self.set(|operation| operation.note = note)
    }

    /// Takes the fields of a type as parameters.
    pub(crate) fn query<T: JsonSchema>(self) -> Route {
        self.set(|operation| operation.queries.push(T::json_schema))
    }

    /// Takes further parameters, whose names a campaign defines. The handler must reject unknown ones.
    pub(crate) fn with_other_parameters(self, what: &'static str) -> Route {
        self.set(|operation| operation.other_parameters = what)
    }

    pub(crate) fn body<T: JsonSchema>(self) -> Route {
        self.set(|operation| operation.body = Some(Content::Json(SchemaGenerator::subschema_for::<T>)))
    }

    /// Its body is a file.
    pub(crate) fn file(self, body_bytes: usize, what: &'static str) -> Route {
        Route { body_bytes, is_file: true, ..self }
            .set(|operation| operation.body = Some(Content::Other("application/octet-stream", what)))
    }

    /// See [`Route::is_saved_text`].
    pub(crate) fn saved_as_text(self) -> Route {
        Route { is_saved_text: true, ..self }
    }

    /// Its body may be absent.
    pub(crate) fn with_optional_body(self) -> Route {
        self.set(|operation| operation.is_body_optional = true)
    }

    pub(crate) fn up_to(self, body_bytes: usize) -> Route {
        Route { body_bytes, ..self }
    }

    pub(crate) fn answers<T: JsonSchema>(self) -> Route {
        self.set(|operation| operation.answer = Some(Content::Json(SchemaGenerator::subschema_for::<T>)))
    }

    /// Its response is no JSON.
    pub(crate) fn sends(self, media: &'static str, what: &'static str) -> Route {
        self.set(|operation| operation.answer = Some(Content::Other(media, what)))
    }

    pub(crate) fn status(self, status: u16, meaning: &'static str) -> Route {
        self.set(|operation| operation.statuses.push((status, meaning)))
    }

    pub(crate) fn problems(self, problems: &[ProblemType]) -> Route {
        self.set(|operation| operation.problems.extend(problems))
    }

    /// It appends a command to a campaign.
    pub(crate) fn appends_command(self) -> Route {
        self.problems(&[ProblemType::Overloaded, ProblemType::OutcomeUnknown])
    }

    /// Its response has an `ETag`. A write also takes `If-Match`.
    pub(crate) fn with_revision(self) -> Route {
        self.set(|operation| operation.is_revised = true)
    }

    /// The campaign of its path need not exist.
    pub(crate) fn allowed_before_creation(self) -> Route {
        self.set(|operation| operation.is_before_creation = true)
    }
}
