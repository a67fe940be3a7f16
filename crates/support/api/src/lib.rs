//! The requests and responses of the HTTP API. The server and the command line share them.
//!
//! The OpenAPI document is generated from these types, so their comments speak to the users of the API.
//! `Option` is a field that can be absent.

/// Defines an enumeration whose values the API writes as these strings.
macro_rules! names {
    ($(#[$doc:meta])+ $type:ident { $($variant:ident = $name:literal),+ $(,)? }) => {
        $(#[$doc])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[derive(serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[schemars(inline)]
        #[expect(missing_docs, reason = "a comment on a value would turn the enum of the schema into a oneOf")]
        pub enum $type {
            $(#[serde(rename = $name)] $variant),+
        }

        impl $type {
            /// All values.
            pub const ALL: &[$type] = &[$($type::$variant),+];

            /// The value with this text.
            pub fn parse(text: &str) -> Option<$type> {
                $type::ALL.iter().copied().find(|value| value.name() == text)
            }

            /// Its text in the API.
            pub fn name(self) -> &'static str {
                match self {
                    $($type::$variant => $name),+
                }
            }
        }
    };
}

pub mod availability;
pub mod batch;
pub mod brakes;
pub mod campaigns;
pub mod claims;
pub mod codes;
pub mod coupons;
pub mod events;
pub mod findings;
pub mod grants;
pub mod health;
pub mod intake;
pub mod journal;
pub mod keys;
pub mod links;
pub mod live;
pub mod operations;
mod page;
pub mod participants;
pub mod people;
mod plain;
pub mod plan;
pub mod problem;
pub mod quantities;
mod repeated;
pub mod results;
pub mod sagas;
pub mod schema;
pub mod settings;
mod statement_value;
pub mod table_rows;

pub use dibs_calendar::Time;
pub use page::Page;
pub use plain::format_plain;
pub use repeated::find_repeated_name;
