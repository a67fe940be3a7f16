//! What a campaign is going to do: its definition, the plan that follows from it, and edits of both.

pub(super) mod definition;
pub(crate) mod edits;
mod extension;
pub(crate) mod pages;
pub(super) mod plan;
pub(crate) mod quantity;
