//! Collects what is wrong with the settings, because each attempt costs the user a start.

use anyhow::anyhow;
use serde::de::DeserializeOwned;
use toml::de::{DeTable, Deserializer};

#[derive(Default)]
pub(super) struct Problems(Vec<anyhow::Error>);

impl Problems {
    /// Runs a validation that can note problems and go on. Fails with all of them.
    pub(super) fn collect<T>(validate: impl FnOnce(&mut Problems) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let mut problems = Problems::default();
        let result = validate(&mut problems);
        let Problems(mut errors) = problems;
        match result {
            Ok(value) if errors.is_empty() => return Ok(value),
            Ok(_) => {}
            Err(error) => errors.push(error),
        }

        if errors.len() == 1 {
            return Err(errors.remove(0));
        }
        let numbered = (1..).zip(&errors).map(|(number, error)| format!("\n\n{number}. {error:#}"));
        Err(anyhow!("the settings have {} problems:{}", errors.len(), String::from_iter(numbered)))
    }

    /// Notes an error, and returns the default in place of the value.
    pub(super) fn note<T: Default>(&mut self, result: anyhow::Result<T>) -> T {
        result.unwrap_or_else(|error| {
            self.0.push(error);
            T::default()
        })
    }

    /// Parses TOML. Notes each unknown setting, and goes on without it.
    pub(super) fn parse_toml<T: DeserializeOwned>(
        &mut self,
        text: &str,
        explain: impl Fn(&toml::de::Error) -> anyhow::Error,
    ) -> anyhow::Result<T> {
        let mut settings = DeTable::parse(text).map_err(|error| explain(&error))?;
        loop {
            let mut error = match T::deserialize(Deserializer::from(settings.clone())) {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            error.set_input(Some(text));

            let unknown = settings.get_ref().keys().find(|name| Some(name.span()) == error.span()).cloned();
            let Some(name) = unknown else { return Err(explain(&error)) };
            self.0.push(explain(&error));
            settings.get_mut().remove(&name);
        }
    }
}
