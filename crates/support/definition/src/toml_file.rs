//! A definition that is written in TOML.

use dibs_model::Setting;
use serde_json::Value as Json;

/// The same definition as JSON. Dates and times become strings. The error is a message for the user.
pub fn toml_as_json(text: &str) -> Result<String, String> {
    let table = text.parse().map_err(|error: toml::de::Error| error.to_string())?;
    let json = json_of(toml::Value::Table(table));

    // Every line below [data] belongs to it, also a setting that somebody has appended to the file.
    if text.contains("[data]")
        && let Some(data) = json["data"].as_object()
        && let Some(name) = data.keys().find(|name| Setting::parse(name).is_some())
    {
        return Err(format!(
            "{name} is below [data]. Move it above that line, or write data = {{ {name} = … }} if it is your own field"
        ));
    }
    Ok(json.to_string())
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
