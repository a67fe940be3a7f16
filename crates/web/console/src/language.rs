//! The languages of the event page, and their words.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The texts of the page and its script, from the same file.
pub(crate) static WORDS: LazyLock<Value> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../event/dibs-words.json")).expect("the words are JSON")
});

/// Language of the page.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
#[expect(missing_docs, reason = "a comment on a value would turn the enum of the schema into a oneOf")]
pub enum Language {
    #[default]
    Ko,
    En,
}

impl Language {
    pub(crate) const ALL: [Language; 2] = [Language::Ko, Language::En];

    /// The language of a locale such as `ko-KR`. `None` if the page lacks it.
    pub fn of_locale(locale: &str) -> Option<Language> {
        let code = locale.trim().split(['-', '_']).next()?;
        Language::ALL.into_iter().find(|language| language.code().eq_ignore_ascii_case(code))
    }

    pub(crate) fn code(self) -> &'static str {
        if self == Language::Ko { "ko" } else { "en" }
    }

    pub(crate) fn other(self) -> Language {
        if self == Language::Ko { Language::En } else { Language::Ko }
    }

    pub(crate) fn words(self) -> &'static Value {
        &WORDS[self.code()]
    }
}
