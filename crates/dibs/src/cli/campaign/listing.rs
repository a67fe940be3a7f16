//! Fetches all pages of a list, and prints them as a table or as JSON.

use anyhow::Context;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::cli::{
    api_client::{ApiClient, encode_segment},
    output::print_body,
    table::format_table,
};

/// The entries of a list, in the form in which they are printed.
#[derive(Default)]
pub(super) struct Listing {
    /// JSON keeps the server's fields as they are, also those that this program does not know.
    raw: Vec<Value>,
    rows: Vec<Vec<String>>,
}

impl Listing {
    /// `path` ends with a query, and `field` holds the entries of a page. `row` sees each entry.
    pub(super) fn fetch<Entry: DeserializeOwned>(
        api: &ApiClient,
        path: &str,
        field: &str,
        mut row: impl FnMut(&Entry) -> Vec<String>,
    ) -> anyhow::Result<Listing> {
        const UNREADABLE: &str = "the server has sent a list that this program cannot read";
        let mut listing = Listing::default();
        let mut after = String::new();
        loop {
            let mut page = api.get(&format!("{path}{after}"))?.into_body()?;
            let entries = page.get_mut(field).and_then(Value::as_array_mut).context(UNREADABLE)?;
            for entry in entries.drain(..) {
                let cells = row(&Entry::deserialize(&entry).context(UNREADABLE)?);
                if api.json {
                    listing.raw.push(entry);
                } else {
                    listing.rows.push(cells);
                }
            }

            after = match &page["next"] {
                Value::Null => return Ok(listing),
                Value::String(next) => format!("&after={}", encode_segment(next)),
                next => format!("&after={next}"),
            };
        }
    }

    /// A row can have one more cell than `header`, for its details.
    pub(super) fn print(self, api: &ApiClient, header: &[&str]) -> anyhow::Result<()> {
        let mut header = header.to_vec();
        if self.rows.iter().any(|row| row.len() > header.len()) {
            header.push("DETAILS");
        }
        print_body(api, &self.raw.into(), |_| format_table(&header, &self.rows))
    }
}
