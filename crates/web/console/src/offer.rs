//! What the page of a campaign says and shows. Its JSON is a format: the log has it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{color::Color, language::Language};

/// Maximum number of characters of a text.
const TEXT_CHARS: usize = 200;
/// Maximum number of characters of a condition or a step.
const LINE_CHARS: usize = 1_000;
/// Maximum number of conditions, and of steps.
const LINES: usize = 100;
/// Maximum number of bytes of a link.
const LINK_BYTES: usize = 2_000;

/// Texts, links and pictures of a campaign. All are optional.
#[skip_serializing_none]
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "EventPage")]
pub struct Offer {
    /// Replaces the title of the campaign.
    pub(crate) title: Option<Text>,
    /// What a winner gets.
    pub(crate) benefit: Option<Text>,
    /// Conditions of use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = LINES))]
    pub(crate) conditions: Vec<Text>,
    /// How to use the coupon.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = LINES))]
    pub(crate) steps: Vec<Text>,
    /// What a messenger shows below the title.
    pub(crate) description: Option<Text>,
    /// What a messenger shows if there is no `description`. The console writes it from the rules, and
    /// replaces it when staff change them there.
    pub(crate) generated_description: Option<GeneratedDescription>,
    /// What customers read instead of the name of a choice, or of one of its values.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) names: BTreeMap<String, Text>,
    /// Name of the shop.
    pub(crate) shop: Option<Text>,
    /// The shop's site.
    #[schemars(length(max = LINK_BYTES), pattern("^https?://.+"))]
    pub(crate) link: Option<String>,
    /// Where the shop signs a customer in, and then sends them to the address in its parameter `return_to`.
    #[schemars(length(max = LINK_BYTES), pattern("^https?://.+"))]
    pub sign_in_page: Option<String>,
    /// Where customers pay for a reservation.
    #[schemars(length(max = LINK_BYTES), pattern("^https?://.+"))]
    pub pay: Option<String>,
    /// The address of this page for customers. By default, it follows from `--public-url`.
    #[schemars(length(max = LINK_BYTES), pattern("^https?://.+"))]
    pub url: Option<String>,
    /// Brand colour as `#rrggbb`.
    #[schemars(pattern("^#[0-9a-fA-F]{6}$"))]
    pub(crate) color: Option<String>,
    /// Language of addresses without `?lang=`.
    pub language: Option<Language>,
    /// An id from `POST /v1/pictures`.
    pub(crate) picture: Option<String>,
    /// An id from `POST /v1/pictures`.
    pub(crate) logo: Option<String>,
}

/// A text for both languages, or one for each. It is one line of 1 to 200 characters. A condition or a step
/// can have 1,000.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PageText")]
#[serde(untagged, deny_unknown_fields, expecting = "expected a text, or { ko = \"…\", en = \"…\" }")]
pub(crate) enum Text {
    Both(#[schemars(length(min = 1, max = LINE_CHARS))] String),
    #[schemars(title = "TextByLanguage")]
    Each {
        #[schemars(length(min = 1, max = LINE_CHARS))]
        ko: String,
        #[schemars(length(min = 1, max = LINE_CHARS))]
        en: String,
    },
}

/// The rules of a campaign in one line of 1 to 200 characters.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct GeneratedDescription {
    /// The line in both languages.
    pub(crate) text: Text,
    /// The time zone of its hours, such as `Asia/Seoul`. An edit from abroad keeps them.
    #[schemars(length(max = TEXT_CHARS))]
    zone: String,
}

impl Text {
    pub(crate) fn get(&self, language: Language) -> &str {
        match (self, language) {
            (Text::Both(text), _)
            | (Text::Each { ko: text, .. }, Language::Ko)
            | (Text::Each { en: text, .. }, Language::En) => text,
        }
    }

    fn is_valid(&self, most: usize) -> bool {
        let is_valid =
            |text: &str| (1..=most).contains(&text.chars().count()) && !text.contains(char::is_control);
        is_valid(self.get(Language::Ko)) && is_valid(self.get(Language::En))
    }
}

impl Offer {
    /// Checks what staff have sent. `has_picture` tells whether a picture exists.
    ///
    /// # Errors
    /// The name of the wrong field, and how to write it.
    pub fn check(&self, has_picture: impl Fn(&str) -> bool) -> Result<(), (&'static str, String)> {
        let texts = [
            ("title", self.title.as_slice()),
            ("benefit", self.benefit.as_slice()),
            ("conditions", &self.conditions),
            ("steps", &self.steps),
            ("description", self.description.as_slice()),
            ("shop", self.shop.as_slice()),
        ];
        let names = self.names.values().map(|text| ("names", std::slice::from_ref(text)));
        for (field, texts) in texts.into_iter().chain(names) {
            if texts.len() > LINES {
                return Err((field, format!("{field} can have {LINES} texts")));
            }
            let most = if matches!(field, "conditions" | "steps") { LINE_CHARS } else { TEXT_CHARS };
            if !texts.iter().all(|text| text.is_valid(most)) {
                return Err((field, format!("{field}: a text has 1 to {most} characters, in one line")));
            }
        }

        if let Some(GeneratedDescription { text, zone }) = &self.generated_description
            && !(text.is_valid(TEXT_CHARS) && zone.chars().count() <= TEXT_CHARS)
        {
            let why = format!("generated_description: a text has 1 to {TEXT_CHARS} characters, in one line");
            return Err(("generated_description", why));
        }

        let links = [
            ("link", &self.link),
            ("sign_in_page", &self.sign_in_page),
            ("pay", &self.pay),
            ("url", &self.url),
        ];
        for (field, link) in links {
            if let Some(link) = link {
                check_link(link).map_err(|why| (field, why))?;
            }
        }

        if let Some(color) = &self.color {
            Color::parse(color).map_err(|why| ("color", why))?;
        }

        for (field, id) in [("picture", &self.picture), ("logo", &self.logo)] {
            if id.as_ref().is_some_and(|id| !has_picture(id)) {
                return Err((field, format!("{field} must be an id from POST /v1/pictures")));
            }
        }
        Ok(())
    }

    /// What a winner gets, as the API shows it.
    pub fn benefit(&self) -> Option<serde_json::Value> {
        serde_json::to_value(self.benefit.as_ref()?).ok()
    }

    /// The id of its picture.
    pub fn picture(&self) -> Option<&str> {
        self.picture.as_deref()
    }

    /// What people read for the name of a choice, or for one of its values.
    pub fn name_of<'a>(&'a self, key: &'a str, language: Language) -> &'a str {
        self.names.get(key).map_or(key, |text| text.get(language))
    }

    /// Takes from `other` what this lacks.
    pub(crate) fn or(self, other: Offer) -> Offer {
        let lines = |own: Vec<Text>, other| if own.is_empty() { other } else { own };
        Offer {
            title: self.title.or(other.title),
            benefit: self.benefit.or(other.benefit),
            conditions: lines(self.conditions, other.conditions),
            steps: lines(self.steps, other.steps),
            shop: self.shop.or(other.shop),
            link: self.link.or(other.link),
            sign_in_page: self.sign_in_page.or(other.sign_in_page),
            url: self.url.or(other.url),
            pay: self.pay.or(other.pay),
            color: self.color.or(other.color),
            language: self.language.or(other.language),
            ..self
        }
    }
}

pub(crate) fn check_link(link: &str) -> Result<(), String> {
    let rest = link.strip_prefix("https://").or_else(|| link.strip_prefix("http://"));
    if rest.is_none_or(|rest| rest.is_empty() || rest.contains(char::is_control)) || link.len() > LINK_BYTES {
        return Err(format!("the link {link:?} must begin with https://, and can have {LINK_BYTES} bytes"));
    }
    Ok(())
}

/// The media type of a picture, by its first bytes. SVG is none of them, because it can have a script.
pub fn media_of_picture(content: &[u8]) -> Option<&'static str> {
    match content {
        [0x89, b'P', b'N', b'G', b'\r', b'\n', 0x1a, b'\n', ..] => Some("image/png"),
        [0xff, 0xd8, 0xff, ..] => Some("image/jpeg"),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some("image/webp"),
        _ => None,
    }
}
