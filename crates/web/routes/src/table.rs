//! The table of routes. The router, the check of names and the OpenAPI document all come from it.

mod brakes;
mod campaigns;
mod customers;
mod operations;

use axum::http::Method;

use crate::{
    route::{Route, RouteKind},
    wire::problem::ProblemType,
};

const GET: Method = Method::GET;
const POST: Method = Method::POST;
const PUT: Method = Method::PUT;
const DELETE: Method = Method::DELETE;

/// The problems of every route that looks up a coupon code.
const BY_CODE: &[ProblemType] =
    &[ProblemType::UnknownCoupon, ProblemType::AmbiguousCode, ProblemType::TooManyGuesses];

/// Any JSON object.
type Object = serde_json::Map<String, serde_json::Value>;

pub(crate) fn routes() -> impl Iterator<Item = Route> {
    campaigns::routes().chain(brakes::routes()).chain(customers::routes()).chain(operations::routes())
}

/// Method, path and kind of every route. Tests walk it.
pub fn route_table() -> Vec<(Method, &'static str, RouteKind)> {
    routes().map(|route| (route.method, route.path, route.kind)).collect()
}
