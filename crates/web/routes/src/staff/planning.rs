//! What a campaign is going to do: its definition, the plan that follows from it, and edits of both.

pub(crate) mod apply;
mod checked_change;
pub(crate) mod edits;
mod extension;
pub(crate) mod pages;
pub(super) mod plan;
mod previous_apply;
pub(crate) mod quantity;
mod rejections;
