//! Pages for people: the console and the event page.
//!
//! [`respond`] serves the files of the console, and [`cookie`] keeps a browser signed in. [`Shop`] serves the event page as a shop
//! has configured it. All data come from the API, so this crate knows no campaigns.

pub mod cookie;
mod event_page;
mod files;
mod language;
mod shop;

pub use event_page::{Event, Users};
pub use files::respond;
pub use language::Language;
pub use shop::Shop;
