//! No name of a request is ignored in silence. `openapi.json` declares which names each route takes.
//!
//! A name that another route takes, or that nearly spells one, is refused. A foreign name is accepted, because programs send them, and
//! the answer lists it.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::LazyLock,
};

use axum::extract::Query;
use dibs_api::schema::FILTERS;
use hyper::{
    HeaderMap, Method, Uri,
    header::{self, HeaderName},
};
use serde_json::{Value, value::RawValue};

use super::{
    extract::{idempotency_key, parse},
    members::Members,
    problem::Problem,
    response::add_member,
    unset::{Shape, resolve},
};

/// The OpenAPI 3.1 document, as `dibs-routes` generates it from the table of routes.
pub const OPENAPI: &str = include_str!("../openapi.json");

/// The name that asks for a trial.
pub const DRY_RUN: &str = "dry_run";
/// Most foreign names of a request.
const MAX_UNKNOWN_NAMES: usize = 100;

static PREFER: HeaderName = HeaderName::from_static("prefer");
static DOCUMENT: LazyLock<Document> = LazyLock::new(Document::read);

struct Document {
    routes: HashMap<(Method, String), Names>,
    /// Every name of every request, by its [`skeleton`].
    known: BTreeMap<String, String>,
}

/// The names that a route takes.
#[derive(Default)]
pub struct Names {
    path: String,
    query: BTreeSet<String>,
    /// The members of its body. `None` if the body is a file, or belongs to the shop.
    members: Option<BTreeSet<String>>,
    /// The members that narrow what the request acts on.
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
    /// The members that the route takes. `None` if the body has no members that Dibs reads.
    pub members: Option<BTreeMap<String, Box<RawValue>>>,
    /// The body without `dry_run` and unset fields, if it may have had any. An empty text for a body that says nothing.
    pub new_body: Option<String>,
    /// Whether the route has a revision.
    pub takes_if_match: bool,
    /// The foreign names.
    pub ignored: Vec<String>,
}

impl Document {
    fn read() -> Document {
        let document: Value = serde_json::from_str(OPENAPI).expect("the document is JSON");
        let (mut routes, mut known) = (HashMap::new(), BTreeMap::new());
        for (path, operations) in members_of(&document["paths"]) {
            for (method, operation) in members_of(operations) {
                let names = Names::read(&document, path, operation);
                let all = names.variables().chain(names.taken());
                known.extend(all.map(|name| (skeleton(name), name.to_owned())));
                routes.insert((method.to_uppercase().parse().expect("a method"), path.clone()), names);
            }
        }
        known.insert(skeleton("idempotency_key"), "the header Idempotency-Key".into());
        known.insert(skeleton("if_match"), "the header If-Match".into());
        Document { routes, known }
    }
}

fn members_of(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// A name without case and separators.
fn skeleton(name: &str) -> String {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

impl Names {
    /// `None` if the document lacks the route.
    pub fn of(method: &Method, route: &str) -> Option<&'static Names> {
        DOCUMENT.routes.get(&(method.clone(), route.to_owned()))
    }

    fn read<'d>(document: &'d Value, path: &str, operation: &'d Value) -> Names {
        let resolve = |value: &'d Value| resolve(document, value);
        let mut names = Names { path: path.to_owned(), ..Names::default() };
        for parameter in operation["parameters"].as_array().into_iter().flatten().map(resolve) {
            names.takes_if_match |= parameter["name"] == "If-Match";
            names
                .query
                .extend(parameter["name"].as_str().filter(|_| parameter["in"] == "query").map(str::to_owned));
        }
        let body = resolve(&operation["requestBody"]["content"]["application/json"]["schema"]);
        if body["properties"].is_object() || operation["requestBody"].is_null() {
            let sent =
                members_of(&body["properties"]).filter(|(_, schema)| resolve(schema)["readOnly"] != true);
            names.members = Some(sent.map(|(name, _)| name.clone()).collect());
        }
        let filters = body[FILTERS].as_array().into_iter().flatten();
        names.filters = filters.filter_map(Value::as_str).map(str::to_owned).collect();
        names.shape = Shape::read(document, body);
        names
    }

    fn variables(&self) -> impl Iterator<Item = &str> {
        self.path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'))
    }

    fn taken(&self) -> impl Iterator<Item = &str> {
        self.query.iter().chain(self.members.iter().flatten()).map(String::as_str)
    }

    /// Checks a request. A read has no body.
    pub fn check(&self, uri: &Uri, headers: &HeaderMap, body: Option<&[u8]>) -> Result<Checked, Problem> {
        if body.is_some() && !self.takes_if_match && headers.contains_key(header::IF_MATCH) {
            return Err(refusal("If-Match", "this route has no revision to compare"));
        }
        if has_dry_run_header(headers) {
            return Err(refusal(DRY_RUN, "it belongs in the query, and not in a header"));
        }
        if is_strict(headers) && has_ignored_key(headers) {
            return Err(refusal(
                "Idempotency-Key",
                "it is empty or has another name, and the request is strict",
            ));
        }
        let mut checked = Checked { takes_if_match: self.takes_if_match, ..Checked::default() };
        let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri)
            .map_err(|error| Problem::invalid(format!("the query: {}", error.body_text())))?;
        for (name, value) in pairs {
            if !self.query.contains(&name) {
                self.pass_over(name, Some(&value), uri, &mut checked)?;
            } else if name == DRY_RUN {
                checked.set_dry_run(&value)?;
            } else {
                checked.query.push((name, value));
            }
        }
        checked.query.sort();
        if let (Some(members), Some(body)) = (&self.members, body) {
            self.check_body(members, body, uri, &mut checked)?;
        }
        match checked.ignored.first() {
            Some(name) if is_strict(headers) => {
                Err(refusal(name, "Dibs does not know this name, and the request is strict"))
            }
            _ => Ok(checked),
        }
    }

    fn check_body(
        &self,
        members: &BTreeSet<String>,
        body: &[u8],
        uri: &Uri,
        checked: &mut Checked,
    ) -> Result<(), Problem> {
        let mut taken = BTreeMap::new();
        if matches!(body.trim_ascii(), b"" | b"null") {
            (checked.members, checked.new_body) = (Some(taken), Some(String::new()));
            return Ok(());
        }
        let Members(all) = parse(body)?;
        let mut has_unset = false;
        for (name, value) in &all {
            let is_unset = self.shape.is_unset(name, value);
            // A nested field can be `null` too. A string that contains the word only causes a harmless rewrite.
            has_unset |= is_unset || value.get().contains("null");
            if name == DRY_RUN && self.query.contains(DRY_RUN) {
                if !is_unset {
                    checked.set_dry_run(value.get())?;
                }
            } else if members.contains(name) {
                if taken.insert(name.clone(), (*value).to_owned()).is_some() {
                    return Err(refusal(name, "the body has it twice"));
                }
            } else if !is_unset {
                let text = serde_json::from_str::<String>(value.get()).ok();
                self.pass_over(name.clone(), text.as_deref(), uri, checked)?;
            }
        }
        // A variable that was never set must not turn a request for one record into a request for all.
        let filters = || taken.iter().filter(|(name, _)| self.filters.contains(name));
        if let Some((name, _)) =
            filters().next().filter(|_| filters().all(|(name, value)| selects_all(name, value)))
        {
            return Err(refusal(
                name,
                "it is null or empty, so the request would act on everything. Send a value, or leave it out",
            ));
        }
        if has_unset || all.iter().any(|(name, _)| name == DRY_RUN) {
            checked.new_body = Some(self.shape.write_object(all.iter().filter(|(name, _)| name != DRY_RUN)));
        }
        checked.members = Some(taken);
        Ok(())
    }

    /// Refuses a name that has no effect here, unless it is foreign or repeats the path.
    fn pass_over(
        &self,
        name: String,
        value: Option<&str>,
        uri: &Uri,
        checked: &mut Checked,
    ) -> Result<(), Problem> {
        let is_campaign = name == "campaign" && self.path.starts_with("/v1/campaigns/");
        let variable = format!("{{{}}}", if is_campaign { "id" } else { &name });
        if self
            .path
            .split('/')
            .zip(uri.path().split('/'))
            .any(|(part, given)| part == variable && Some(given) == value)
        {
            return Ok(());
        }
        match self.meaning_of(&name) {
            Some(known) if known != name => {
                Err(refusal(&name, &format!("it would be ignored. Do you mean {known}?")))
            }
            Some(_) if self.query.contains(&name) => Err(refusal(&name, "it belongs in the query")),
            Some(_) if self.taken().any(|taken| taken == name) => {
                Err(refusal(&name, "it belongs in the body"))
            }
            Some(_) => Err(refusal(&name, "this route does not take it, and it would be ignored")),
            None if checked.ignored.len() == MAX_UNKNOWN_NAMES => Err(Problem::invalid(format!(
                "the request has more than {MAX_UNKNOWN_NAMES} names that Dibs does not know"
            ))),
            None => {
                checked.ignored.push(name);
                Ok(())
            }
        }
    }

    /// The name of the API that a name spells, or nearly spells.
    fn meaning_of(&self, name: &str) -> Option<&'static str> {
        let (given, known) = (skeleton(name), &DOCUMENT.known);
        // Short words are near many others. So they count only for the route's own names.
        let is_near = |(other, name): &(&String, &String)| {
            other.len().abs_diff(given.len()) <= 1
                && (other.len() >= 6 || other.len() >= 4 && self.taken().any(|own| own == *name))
                && strsim::osa_distance(other, &given) <= 1
        };
        let meant = known.get(&given).or_else(|| known.iter().find(is_near).map(|(_, name)| name));
        meant.map(String::as_str).or(given.starts_with("dry").then_some(DRY_RUN))
    }
}

impl Checked {
    fn set_dry_run(&mut self, value: &str) -> Result<(), Problem> {
        let asked = value.parse().map_err(|_| refusal(DRY_RUN, "it must be true or false"))?;
        match self.dry_run.replace(asked) {
            Some(earlier) if earlier != asked => Err(refusal(DRY_RUN, "it is both true and false")),
            _ => Ok(()),
        }
    }
}

/// True if [`Names::check`] may refuse a request for one of these headers.
pub(crate) fn has_checked_header(headers: &HeaderMap) -> bool {
    headers.contains_key(header::IF_MATCH) || has_dry_run_header(headers) || headers.contains_key(&PREFER)
}

/// Whether a request seems to have a request key, and has none.
fn has_ignored_key(headers: &HeaderMap) -> bool {
    headers.keys().any(|name| name.as_str().contains("idempoten"))
        && idempotency_key(headers).is_ok_and(str::is_empty)
}

fn has_dry_run_header(headers: &HeaderMap) -> bool {
    static NAMES: [HeaderName; 2] =
        [HeaderName::from_static("dry-run"), HeaderName::from_static("x-dry-run")];
    NAMES.iter().any(|name| headers.contains_key(name))
}

/// An empty key is a key, but every cause contains an empty text.
fn selects_all(filter: &str, value: &RawValue) -> bool {
    matches!((filter, value.get()), (_, "null") | ("cause", r#""""#) | ("headers", "{}"))
}

fn refusal(name: &str, why: &str) -> Problem {
    Problem::invalid(format!("{name}: {why}")).field(name)
}

/// Whether the caller wants foreign names refused too: `Prefer: handling=strict` (RFC 7240).
fn is_strict(headers: &HeaderMap) -> bool {
    let values = headers.get_all(&PREFER).into_iter().filter_map(|value| value.to_str().ok());
    values
        .flat_map(|value| value.split([',', ';']))
        .any(|preference| skeleton(preference) == "handlingstrict")
}

/// Adds the member `ignored` to a JSON object.
pub fn list_ignored(object: &mut Vec<u8>, names: &[String]) {
    if !names.is_empty() {
        add_member(object, "ignored", &names.into());
    }
}
