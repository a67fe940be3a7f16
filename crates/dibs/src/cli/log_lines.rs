//! Writes log messages to standard error, one line for each: time, level, message and fields, as text or as JSON.

use std::{
    fmt::{self, Write as _},
    io::{IsTerminal, Write as _},
    sync::OnceLock,
};

use serde_json::{Map, Value, json};
use tracing::{
    Event, Level, Metadata, Subscriber,
    field::{Field, Visit},
    level_filters::LevelFilter,
    span,
    subscriber::Interest,
};

/// The form of a line.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum LogFormat {
    // An empty variable counts as unset.
    #[value(alias = "")]
    Text,
    Json,
}

static FORMAT: OnceLock<LogFormat> = OnceLock::new();

/// Sets up logging. Servers log their normal operation, and other commands only warnings.
pub(super) fn write_to_stderr(verbose: u8, is_server: bool, format: LogFormat) {
    FORMAT.get_or_init(|| format);
    if is_json() {
        std::panic::set_hook(Box::new(|panic| print(Level::ERROR, "", &panic.to_string())));
    }
    let default = match (verbose, is_server) {
        (0, false) => LevelFilter::WARN,
        (0, true) => LevelFilter::INFO,
        (1, _) => LevelFilter::DEBUG,
        _ => LevelFilter::TRACE,
    };
    let levels = std::env::var("RUST_LOG").ok().and_then(|text| Levels::parse(&text));
    let is_colored = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let lines =
        LogLines { levels: levels.unwrap_or_else(|| Levels(vec![(String::new(), default)])), is_colored };
    tracing::subscriber::set_global_default(lines).expect("logging is set up once");
}

/// Writes a message that no level hides, such as the last error. Only the text form has the `prefix`.
pub(super) fn print(level: Level, prefix: &str, message: &str) {
    write_line(if is_json() {
        json_line(level, "dibs", Map::from_iter([("message".to_owned(), message.into())]))
    } else {
        format!("{prefix}{message}")
    });
}

fn is_json() -> bool {
    FORMAT.get() == Some(&LogFormat::Json)
}

fn write_line(mut line: String) {
    line.push('\n');
    // The terminal may have been closed.
    let _ = std::io::stderr().write_all(line.as_bytes());
}

/// Minimum log level by module path prefix, longest prefix first.
struct Levels(Vec<(String, LevelFilter)>);

impl Levels {
    /// Parses `RUST_LOG`: `info`, `dibs_flow=debug`, or several of them with commas. `None` if it is empty or invalid.
    fn parse(text: &str) -> Option<Levels> {
        let mut levels = Vec::new();
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            levels.push(match part.split_once('=') {
                Some((module, level)) => (module.to_owned(), level.parse().ok()?),
                None => match part.parse() {
                    Ok(level) => (String::new(), level),
                    Err(_) => (part.to_owned(), LevelFilter::TRACE),
                },
            });
        }
        levels.sort_by_key(|(module, _)| std::cmp::Reverse(module.len()));
        (!levels.is_empty()).then_some(Levels(levels))
    }

    fn of(&self, module: &str) -> LevelFilter {
        let found = self.0.iter().find(|(prefix, _)| module.starts_with(prefix.as_str()));
        found.map_or(LevelFilter::OFF, |(_, level)| *level)
    }
}

struct LogLines {
    levels: Levels,
    is_colored: bool,
}

impl Subscriber for LogLines {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if self.enabled(metadata) { Interest::always() } else { Interest::never() }
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= self.levels.of(metadata.target())
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        self.levels.0.iter().map(|(_, level)| *level).max()
    }

    fn event(&self, event: &Event<'_>) {
        if is_json() {
            let mut fields = JsonFields(Map::new());
            event.record(&mut fields);
            return write_line(json_line(*event.metadata().level(), event.metadata().target(), fields.0));
        }
        let (dimmed, color, end) = if self.is_colored {
            ("\x1b[2m", color(*event.metadata().level()), "\x1b[0m")
        } else {
            ("", "", "")
        };
        let now = jiff::Timestamp::now();
        let level = event.metadata().level();
        let mut line = Line(format!("{dimmed}{now:.6}{end} {color}{level:>5}{end}"));
        event.record(&mut line);
        write_line(line.0);
    }

    // Dibs has no spans.
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

fn color(level: Level) -> &'static str {
    match level {
        Level::ERROR => "\x1b[31m",
        Level::WARN => "\x1b[33m",
        Level::INFO => "\x1b[32m",
        Level::DEBUG => "\x1b[34m",
        Level::TRACE => "\x1b[35m",
    }
}

/// A line to which the message and the fields are added.
struct Line(String);

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.0.push(' ');
        if field.name() != "message" {
            self.0.push_str(field.name());
            self.0.push('=');
        }
        // Writing to a string does not fail.
        let _ = write!(WithoutControls(&mut self.0), "{value:?}");
    }
}

/// Escapes control characters. A value may come from a client, and must not forge lines or control the terminal.
struct WithoutControls<'t>(&'t mut String);

impl fmt::Write for WithoutControls<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for char in text.chars() {
            if char.is_control() {
                self.0.extend(char.escape_default());
            } else {
                self.0.push(char);
            }
        }
        Ok(())
    }
}

/// The fields have an object of their own, so that one with the name `level` or `target` replaces nothing.
fn json_line(level: Level, target: &str, mut fields: Map<String, Value>) -> String {
    let message = fields.remove("message").unwrap_or_else(|| "".into());
    let (now, target, fields) = (jiff::Timestamp::now(), json!(target), Value::Object(fields));
    format!(
        r#"{{"timestamp":"{now:.6}","level":"{level}","message":{message},"target":{target},"fields":{fields}}}"#
    )
}

/// The fields of an event. Numbers and booleans keep their type.
struct JsonFields(Map<String, Value>);

impl JsonFields {
    fn insert(&mut self, field: &Field, value: impl Into<Value>) {
        self.0.insert(field.name().to_owned(), value.into());
    }
}

impl Visit for JsonFields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.insert(field, format!("{value:?}"));
    }
    fn record_str(&mut self, field: &Field, value: &str) {
        self.insert(field, value);
    }
    fn record_i64(&mut self, field: &Field, value: i64) {
        self.insert(field, value);
    }
    fn record_u64(&mut self, field: &Field, value: u64) {
        self.insert(field, value);
    }
    fn record_f64(&mut self, field: &Field, value: f64) {
        self.insert(field, value);
    }
    fn record_bool(&mut self, field: &Field, value: bool) {
        self.insert(field, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_prefix_selects_the_level() {
        let levels = Levels::parse("warn, dibs_flow=debug,dibs_flow::gate=off").unwrap();
        assert_eq!(levels.of("hyper"), LevelFilter::WARN);
        assert_eq!(levels.of("dibs_flow::issuer"), LevelFilter::DEBUG);
        assert_eq!(levels.of("dibs_flow::gate"), LevelFilter::OFF);
        assert_eq!(Levels::parse("dibs_http").unwrap().of("dibs_http::jwt"), LevelFilter::TRACE);
    }

    #[test]
    fn dibs_selects_all_crates_of_dibs() {
        let levels = Levels::parse("dibs=debug").unwrap();
        for module in ["dibs::cli::relay", "dibs_server::data", "dibs_erasure::cluster::session"] {
            assert_eq!(levels.of(module), LevelFilter::DEBUG);
        }
        assert_eq!(levels.of("hyper"), LevelFilter::OFF);
    }

    #[test]
    fn invalid_levels_are_ignored() {
        assert!(Levels::parse("").is_none());
        assert!(Levels::parse("dibs=loud").is_none());
    }

    #[test]
    fn control_characters_are_escaped() {
        let mut text = String::new();
        write!(WithoutControls(&mut text), "kim\n\x1b[2Jö").unwrap();
        assert_eq!(text, "kim\\n\\u{1b}[2Jö");
    }
}
