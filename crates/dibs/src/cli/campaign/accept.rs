//! `--accept`, for the commands whose writes can introduce a hazard.

use serde::Serialize;
use serde_json::json;

use crate::cli::api_client::encode_segment;

/// The server checks the names, because a newer one can know more.
#[derive(clap::Args, Serialize)]
pub(crate) struct Accept {
    /// Allow these hazards for this write. Each rejection ends with the name of its hazard
    #[arg(long, value_name = "HAZARD", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    accept: Vec<String>,
}

impl Accept {
    /// A request with the field `accept`.
    pub(super) fn beside(&self, request: impl Serialize) -> impl Serialize {
        #[derive(Serialize)]
        struct Both<'a, T> {
            #[serde(flatten)]
            request: T,
            #[serde(flatten)]
            accept: &'a Accept,
        }
        Both { request, accept: self }
    }

    /// The end of a query, for a request whose body is a file.
    pub(super) fn to_parameters(&self) -> String {
        String::from_iter(self.accept.iter().map(|name| format!("&accept={}", encode_segment(name))))
    }

    /// Adds that field to a JSON object that has others, and keeps their text.
    pub(super) fn insert_into(&self, object: &mut String) {
        if !self.accept.is_empty() {
            *object = object.replacen('{', &format!(r#"{{"accept":{},"#, json!(self.accept)), 1);
        }
    }
}
