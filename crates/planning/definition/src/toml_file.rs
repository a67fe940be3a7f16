//! A definition that is written in TOML.

use dibs_model::Setting;
use serde_json::Value as Json;
use toml_parser::{
    Source,
    parser::{Event, EventKind, RecursionGuard, parse_document},
};

/// Maximum number of keys and arrays around a value.
const DEPTH: u32 = 64;

/// The same definition as JSON. Dates and times become strings. The error is a message for the user.
pub fn toml_as_json(text: &str) -> Result<String, String> {
    let source = Source::new(text);
    let mut events = Vec::new();
    // The second parser reports the syntax errors.
    parse_document(&source.lex().into_vec(), &mut RecursionGuard::new(&mut events, DEPTH + 1), &mut ());
    if depth_of(&events) > DEPTH {
        return Err(format!("tables and arrays are nested more than {DEPTH} levels deep"));
    }

    let table = text.parse().map_err(|error: toml::de::Error| error.to_string())?;
    let json = json_of(toml::Value::Table(table));
    for table in headers_of(source, &events) {
        reject_appended_setting(&table, &json[&table])?;
    }
    Ok(json.to_string())
}

/// `toml` limits brackets and the parts of a key, but not their product. Building or dropping such a tree
/// overflows the stack, so this must not have one.
fn depth_of(events: &[Event]) -> u32 {
    let (mut deepest, mut depth, mut of_table) = (0, 0, 0);
    let mut outer_tables = Vec::new();
    for event in events {
        match event.kind() {
            EventKind::StdTableOpen | EventKind::ArrayTableOpen => depth = 0,
            EventKind::StdTableClose | EventKind::ArrayTableClose => of_table = depth,
            EventKind::SimpleKey => depth += 1,
            kind @ (EventKind::InlineTableOpen | EventKind::ArrayOpen) => {
                depth += u32::from(kind == EventKind::ArrayOpen);
                outer_tables.push(std::mem::replace(&mut of_table, depth));
            }
            EventKind::InlineTableClose | EventKind::ArrayClose => {
                of_table = outer_tables.pop().unwrap_or(of_table);
                depth = of_table;
            }
            EventKind::Scalar => depth = of_table,
            // A line with a syntax error may lack its value.
            EventKind::Newline if outer_tables.is_empty() => depth = of_table,
            _ => {}
        }
        deepest = deepest.max(depth);
    }
    deepest
}

/// The names of the top-level tables that have a header, such as `[data]`.
fn headers_of(source: Source<'_>, events: &[Event]) -> Vec<String> {
    let parts = Vec::from_iter(events.iter().filter(|event| event.kind() != EventKind::Whitespace));
    let names = parts.array_windows().filter_map(|[open, key, close]| {
        let is_header = (open.kind(), close.kind()) == (EventKind::StdTableOpen, EventKind::StdTableClose);
        let mut name = String::new();
        source.get(*key).filter(|_| is_header)?.decode_key(&mut name, &mut ());
        Some(name)
    });
    names.collect()
}

/// Every line below a header belongs to its table, also a setting that somebody has appended to the file.
/// These tables take any name, so nothing else would notice that.
fn reject_appended_setting(table: &str, fields: &Json) -> Result<(), String> {
    let may_be_setting = |value: &Json| match table {
        "data" | "require" => true,
        "choices" => !value.is_array(),
        _ => false,
    };
    let mut fields = fields.as_object().into_iter().flatten();
    match fields.find(|(name, value)| Setting::parse(name).is_some() && may_be_setting(value)) {
        Some((name, _)) => Err(format!(
            "{name} is below [{table}]. Move it above that line, or write {table} = {{ {name} = … }} if it is your own field"
        )),
        None => Ok(()),
    }
}

fn json_of(value: toml::Value) -> Json {
    match value {
        toml::Value::String(text) => text.into(),
        toml::Value::Integer(number) => number.into(),
        toml::Value::Float(number) => number.into(),
        toml::Value::Boolean(flag) => flag.into(),
        toml::Value::Datetime(time) => time.to_string().into(),
        toml::Value::Array(values) => values.into_iter().map(json_of).collect(),
        toml::Value::Table(fields) => {
            fields.into_iter().map(|(name, value)| (name, json_of(value))).collect()
        }
    }
}
