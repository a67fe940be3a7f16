//! Who is calling, and whether they may.

pub mod access;
pub(crate) mod customer_rights;
pub(crate) mod jwt;
pub(crate) mod known_users;
pub mod link;
pub(crate) mod origin;
mod own_page;
pub mod person;
pub mod port;
mod sender;
pub mod session;
pub mod user;
pub mod wall_pass;
