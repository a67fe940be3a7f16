//! Who is calling, and whether they may.

pub(crate) mod access;
pub(crate) mod jwt;
pub(crate) mod origin;
mod own_page;
pub(crate) mod port;
pub(crate) mod session;
pub(crate) mod user;
pub(crate) mod wall_pass;
