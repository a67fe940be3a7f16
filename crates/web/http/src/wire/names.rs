//! Checks the field and parameter names of a request against `openapi.json`.
//!
//! A route rejects every name that it does not take, because the request could mean something else without
//! it. For example, `store` in a request that closes a campaign must not close all stores.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::LazyLock,
};

use axum::extract::Query;
use dibs_api::schema::{FILTERS, OTHER_PARAMETERS};
use hyper::{
    HeaderMap, Method, Uri,
    header::{self, HeaderName},
};
use serde_json::{Value, value::RawValue};

use super::{
    extract::{IDEMPOTENCY_KEY, parse},
    members::Members,
    problem::Problem,
    shape::{Shape, UnknownField, resolve},
};

/// The OpenAPI 3.1 document, as `dibs-routes` generates it from the table of routes.
pub const OPENAPI: &str = include_str!("../openapi.json");

/// The parameter that asks for a dry run.
pub const DRY_RUN: &str = "dry_run";

static ROUTES: LazyLock<HashMap<(Method, String), Names>> = LazyLock::new(read_routes);

/// The names that a route takes.
#[derive(Default)]
pub struct Names {
    path: String,
    is_read: bool,
    query: BTreeSet<String>,
    /// Whether a campaign defines further parameters, which the handler checks.
    has_other_parameters: bool,
    /// The fields of its JSON body. The set is empty if the route takes no body. `None` if the body is not
    /// checked, because it is a file or has the shop's own fields.
    members: Option<BTreeSet<String>>,
    /// The fields that narrow what the request acts on.
    filters: Vec<String>,
    shape: Shape,
    takes_if_match: bool,
}

/// A request whose names are checked.
#[derive(Clone, Default)]
pub struct Checked {
    /// What the request says about `dry_run`.
    pub dry_run: Option<bool>,
    /// The parameters that the route takes, by name.
    pub query: Vec<(String, String)>,
    /// The fields that the route takes. `None` if the body has no fields that Dibs reads.
    pub members: Option<BTreeMap<String, Box<RawValue>>>,
    /// The body with only the fields for the handler, if it may have had others. An empty string for a body
    /// that says nothing.
    pub new_body: Option<String>,
    /// Whether the route has a revision.
    pub takes_if_match: bool,
}

fn read_routes() -> HashMap<(Method, String), Names> {
    let document: Value = serde_json::from_str(OPENAPI).expect("the document is JSON");
    let mut routes = HashMap::new();
    for (path, operations) in members_of(&document["paths"]) {
        for (method, operation) in members_of(operations) {
            let method: Method = method.to_uppercase().parse().expect("a method");
            let names = Names { is_read: method == Method::GET, ..Names::read(&document, path, operation) };
            routes.insert((method, path.clone()), names);
        }
    }
    routes
}

fn members_of(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// A name without case and separators.
fn normalize(name: &str) -> String {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

impl Names {
    /// `None` if the document lacks the route.
    pub fn of(method: &Method, route: &str) -> Option<&'static Names> {
        ROUTES.get(&(method.clone(), route.to_owned()))
    }

    /// Collects the names that a route accepts from its `operation` in the OpenAPI `document`: its query
    /// parameters, and the fields of its JSON body.
    fn read<'d>(document: &'d Value, path: &str, operation: &'d Value) -> Names {
        let resolve = |value: &'d Value| resolve(document, value);
        let mut names = Names { path: path.to_owned(), ..Names::default() };

        for parameter in operation["parameters"].as_array().into_iter().flatten().map(resolve) {
            names.takes_if_match |= parameter["name"] == "If-Match";
            if parameter["in"] == "query"
                && let Some(name) = parameter["name"].as_str()
            {
                names.query.insert(name.to_owned());
            }
        }
        names.has_other_parameters = operation.get(OTHER_PARAMETERS).is_some();

        // A route without a body gets an empty set of fields, so that every field is unknown. For a file or a
        // free-form body, `members` stays `None`, and the body is not checked.
        let body = resolve(&operation["requestBody"]["content"]["application/json"]["schema"]);
        let has_listed_fields = body["properties"].is_object();
        let takes_no_body = operation["requestBody"].is_null();
        if has_listed_fields || takes_no_body {
            let writable_fields =
                members_of(&body["properties"]).filter(|(_, schema)| resolve(schema)["readOnly"] != true);
            names.members = Some(writable_fields.map(|(name, _)| name.clone()).collect());
        }

        // The document marks the fields that narrow what a request acts on.
        let filters = body[FILTERS].as_array().into_iter().flatten();
        names.filters = filters.filter_map(Value::as_str).map(str::to_owned).collect();
        names.shape = Shape::read(document, body);
        names
    }

    /// The query parameters and the fields of the body.
    fn accepted_names(&self) -> impl Iterator<Item = &str> {
        self.query.iter().chain(self.members.iter().flatten()).map(String::as_str)
    }

    /// Checks the names in the headers, the query and the body of a request.
    pub fn check(&self, uri: &Uri, headers: &HeaderMap, body: &[u8]) -> Result<Checked, Problem> {
        if !self.is_read && !self.takes_if_match && headers.contains_key(header::IF_MATCH) {
            return Err(invalid_name("If-Match", "this route has no revision to compare"));
        }
        if has_dry_run_header(headers) {
            return Err(invalid_name(DRY_RUN, "it belongs in the query, and not in a header"));
        }
        if !self.is_read && has_misnamed_key(headers) {
            return Err(invalid_name("X-Idempotency-Key", "the header is called Idempotency-Key"));
        }

        let mut checked = Checked { takes_if_match: self.takes_if_match, ..Checked::default() };
        let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri)
            .map_err(|error| Problem::invalid(format!("the query: {}", error.body_text())))?;
        for (name, value) in pairs {
            let is_listed = self.query.contains(&name);
            if is_listed && name == DRY_RUN {
                checked.set_dry_run(&value)?;
            } else if is_listed || self.has_other_parameters {
                checked.query.push((name, value));
            } else if !self.repeats_path(&name, &value, uri) {
                return Err(self.explain_unknown(&name));
            }
        }
        checked.query.sort();

        if let Some(members) = &self.members {
            self.check_body(members, body, uri, &mut checked)?;
        }
        Ok(checked)
    }

    /// Checks that a JSON body has only the fields in `members` and `dry_run`, and adds them to `checked`.
    fn check_body(
        &self,
        members: &BTreeSet<String>,
        body: &[u8],
        uri: &Uri,
        checked: &mut Checked,
    ) -> Result<(), Problem> {
        let mut accepted = BTreeMap::new();
        if matches!(body.trim_ascii(), b"" | b"null") {
            checked.members = Some(accepted);
            checked.new_body = Some(String::new());
            return Ok(());
        }

        let Members(all) = parse(body)?;
        let mut has_unset = false;
        for (name, value) in &all {
            let is_unset = self.shape.is_unset(name, value);
            // A nested field can be `null` too, so search the text. If the word is only part of a string, the
            // body is rewritten needlessly, which is harmless.
            has_unset |= is_unset || value.get().contains("null");

            if name == DRY_RUN && self.query.contains(DRY_RUN) {
                if !is_unset {
                    checked.set_dry_run(value.get())?;
                }
            } else if members.contains(name) {
                if let Some(UnknownField { place, name: unknown, accepted }) =
                    self.shape.find_unknown(name, value)
                {
                    let advice = advise(&unknown, &accepted);
                    return Err(
                        Problem::invalid(format!("{place}: it has no field {unknown}. {advice}")).field(name)
                    );
                }
                let earlier = accepted.insert(name.clone(), (*value).to_owned());
                if earlier.is_some() {
                    return Err(invalid_name(name, "the body has it twice"));
                }
            } else if !is_unset {
                let text = serde_json::from_str::<String>(value.get());
                if !text.is_ok_and(|text| self.repeats_path(name, &text, uri)) {
                    return Err(self.explain_unknown(name));
                }
            }
        }
        self.check_filters(&accepted)?;

        // The handler gets only its own fields, and only those that are set.
        let own = all.iter().filter(|(name, _)| name != DRY_RUN && members.contains(name));
        if has_unset || own.clone().count() < all.len() {
            checked.new_body = Some(self.shape.write_object(own));
        }
        checked.members = Some(accepted);
        Ok(())
    }

    /// A variable that was never set must not turn a request for one record into a request for all.
    fn check_filters(&self, fields: &BTreeMap<String, Box<RawValue>>) -> Result<(), Problem> {
        let mut filters = fields.iter().filter(|(name, _)| self.filters.contains(name));
        let Some((first, _)) = filters.clone().next() else { return Ok(()) };

        if filters.all(|(name, value)| selects_all(name, value)) {
            return Err(invalid_name(
                first,
                "it is null or empty, so the request would act on everything. Send a value, or leave it out",
            ));
        }
        Ok(())
    }

    /// Whether a name is a variable of the path, and has the same value as there.
    fn repeats_path(&self, name: &str, value: &str, uri: &Uri) -> bool {
        let is_campaign = name == "campaign" && self.path.starts_with("/v1/campaigns/");
        let variable = format!("{{{}}}", if is_campaign { "id" } else { name });

        let mut segments = self.path.split('/').zip(uri.path().split('/'));
        segments.any(|(pattern, given)| pattern == variable && given == value)
    }

    /// The rejection of a name that the route does not take at this place.
    fn explain_unknown(&self, name: &str) -> Problem {
        if self.query.contains(name) {
            return invalid_name(name, "it belongs in the query");
        }
        if self.accepted_names().any(|accepted| accepted == name) {
            return invalid_name(name, "it belongs in the body");
        }
        unknown_name(name, &Vec::from_iter(self.accepted_names()))
    }
}

/// Rejects a JSON body in which an object has a name twice, at any depth.
pub fn check_repeated_names(body: &[u8]) -> Result<(), Problem> {
    if body.is_empty() {
        return Ok(());
    }
    let Some(place) = dibs_api::find_repeated_name(body) else { return Ok(()) };
    let field = place.split('.').next().unwrap_or_default();
    Err(Problem::invalid(format!("{place}: the body has it twice")).field(field))
}

/// The rejection of a name that is none of the `accepted` ones.
pub(crate) fn unknown_name(name: &str, accepted: &[&str]) -> Problem {
    invalid_name(name, &format!("this route does not take it. {}", advise(name, accepted)))
}

/// Says what the caller can send in place of an unknown name.
fn advise(name: &str, accepted: &[&str]) -> String {
    match find_meant(name, accepted) {
        Some(meant) => format!("Do you mean {meant}?"),
        None if accepted.is_empty() => "Leave it out".to_owned(),
        None => format!("It takes only {}", accepted.join(", ")),
    }
}

/// Returns the accepted name or the header that `name` spells, with at most one typo.
fn find_meant<'a>(name: &str, accepted: &[&'a str]) -> Option<&'a str> {
    /// Shorter words are one typo away from many others.
    const MIN_LENGTH: usize = 4;
    const HEADERS: [(&str, &str); 2] =
        [("idempotency_key", "the header Idempotency-Key"), ("if_match", "the header If-Match")];

    let given = normalize(name);
    let candidates = accepted.iter().map(|name| (*name, *name)).chain(HEADERS);
    let similar = candidates.filter_map(|(candidate, suggestion)| {
        let candidate = normalize(candidate);
        let max_typos = usize::from(candidate.len() >= MIN_LENGTH);
        // The distance of a long name would be expensive.
        if candidate.len().abs_diff(given.len()) > max_typos {
            return None;
        }
        let typos = strsim::osa_distance(&candidate, &given);
        (typos <= max_typos).then_some((typos, suggestion))
    });
    similar.min().map(|(_, suggestion)| suggestion)
}

impl Checked {
    fn set_dry_run(&mut self, value: &str) -> Result<(), Problem> {
        let asked = value.parse().map_err(|_| invalid_name(DRY_RUN, "it must be true or false"))?;
        match self.dry_run.replace(asked) {
            Some(earlier) if earlier != asked => Err(invalid_name(DRY_RUN, "it is both true and false")),
            _ => Ok(()),
        }
    }
}

/// True if [`Names::check`] may reject a request for one of these headers.
pub(crate) fn has_checked_header(headers: &HeaderMap) -> bool {
    headers.contains_key(header::IF_MATCH) || has_dry_run_header(headers) || has_misnamed_key(headers)
}

/// Whether a request has its idempotency key only in a header that Dibs does not read.
fn has_misnamed_key(headers: &HeaderMap) -> bool {
    static NAME: HeaderName = HeaderName::from_static("x-idempotency-key");
    headers.contains_key(&NAME) && !headers.contains_key(&IDEMPOTENCY_KEY)
}

fn has_dry_run_header(headers: &HeaderMap) -> bool {
    static NAMES: [HeaderName; 2] =
        [HeaderName::from_static("dry-run"), HeaderName::from_static("x-dry-run")];
    NAMES.iter().any(|name| headers.contains_key(name))
}

/// An empty key is a key, but every cause contains an empty string.
fn selects_all(filter: &str, value: &RawValue) -> bool {
    matches!((filter, value.get()), (_, "null") | ("cause", r#""""#) | ("headers", "{}"))
}

fn invalid_name(name: &str, why: &str) -> Problem {
    Problem::invalid(format!("{name}: {why}")).field(name)
}
