//! What the workbooks of staff share: their language, their time zone and their response.

use std::io::{self, Write};

use axum::response::{IntoResponse, Response};
use dibs_api::Time;
use dibs_console::Language;
use dibs_sheets::Cell;
use hyper::header;
use jiff::tz::TimeZone;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{RouteState, chunked_body, wire::problem::Problem};

pub(crate) const WORKBOOK: &str = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet";

#[derive(Deserialize, JsonSchema)]
pub(crate) struct FormatOptions {
    /// Language of the titles and states. The default is `en`.
    lang: Option<Language>,
    /// Time zone of the times, such as Asia/Seoul. The default is UTC.
    zone: Option<String>,
}

pub(crate) struct Format {
    pub(crate) language: Language,
    zone: TimeZone,
}

impl Format {
    pub(crate) fn new(options: &FormatOptions) -> Result<Format, Problem> {
        let zone = dibs_calendar::zone(options.zone.as_deref().unwrap_or("UTC")).map_err(Problem::invalid)?;
        Ok(Format { language: options.lang.unwrap_or(Language::En), zone })
    }

    pub(crate) fn word(&self, korean: &'static str, english: &'static str) -> &'static str {
        if self.language == Language::Ko { korean } else { english }
    }

    /// The title of a column of times, and its width.
    pub(crate) fn time_column(&self, korean: &'static str, english: &'static str) -> (String, u8) {
        (format!("{} ({})", self.word(korean, english), self.zone.iana_name().unwrap_or("UTC")), 26)
    }

    pub(crate) fn time(&self, time: Option<Time>) -> Cell<'static> {
        let time = time.and_then(|Time(at)| jiff::Timestamp::from_millisecond(at.0).ok());
        time.map_or(Cell::Empty, |time| Cell::Time(self.zone.to_datetime(time)))
    }
}

/// Sends a workbook while `write` writes it, on a blocking thread.
pub(crate) async fn send(
    app: &RouteState,
    name: &str,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> Response {
    let turn = app.exports.clone().acquire_owned().await;
    let body = chunked_body::send(turn, move |mut out| write(&mut out));
    let file = format!("attachment; filename=\"{name}.xlsx\"");
    ([(header::CONTENT_TYPE, WORKBOOK), (header::CONTENT_DISPOSITION, &file)], body).into_response()
}
