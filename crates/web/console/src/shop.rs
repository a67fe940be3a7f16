//! The files of the event page, and what a shop sets for all campaigns in a file: name, logo, colour and
//! texts.

use std::{collections::BTreeMap, fs, path::Path, sync::OnceLock};

use bytes::Bytes;
use http_body_util::Full;
use hyper::{
    HeaderMap, Response,
    header::{self, HeaderName},
};
use serde::Deserialize;

use crate::{
    color::Color,
    files::{Content, IMAGE, SCRIPT, STYLE, hash, send, tag},
    language::{Language, WORDS},
    offer::{Offer, Text, check_link, media_of_picture},
};

/// Nothing may be loaded from elsewhere, and no text can become a script or a style.
pub(crate) const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                                 form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// Name, media type and content of each file in `event/`, apart from the words.
pub(crate) const FILES: &[(&str, &str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/event_files.rs"));
/// The stylesheet that gets the colour of the shop.
pub(crate) const PAGE_STYLE: &str = "dibs-page.css";

const WORDS_FILE: &str = "dibs-words.js";
/// The client for shops' own pages. The event page does not load it.
const STANDALONE_CLIENT: &str = "dibs.js";

/// Largest logo in bytes.
const LOGO_BYTES: usize = 20_000;

/// The name of an uploaded picture is this and its id.
pub const PICTURE_FILE: &str = "dibs-picture-";
/// The name of the stylesheet of a colour is this, its digits and `.css`.
pub(crate) const COLOR_FILE: &str = "dibs-color-";
const IMMUTABLE: &str = "public, max-age=31536000, immutable";

/// The settings of a shop. The default has none of them.
#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
struct Settings {
    name: Option<Text>,
    link: Option<String>,
    sign_in_page: Option<String>,
    /// An image, relative to the file with the settings.
    logo: Option<String>,
    color: Option<String>,
    language: Option<Language>,
    campaign: BTreeMap<String, Texts>,
}

/// The part of an [`Offer`] that the file has for each campaign.
#[derive(Clone, Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
struct Texts {
    title: Option<Text>,
    benefit: Option<Text>,
    conditions: Vec<Text>,
    steps: Vec<Text>,
    pay: Option<String>,
}

struct File {
    name: &'static str,
    media: &'static str,
    content: Content,
    /// The same for the page in each language. It loads other files by their names with that version.
    versioned: [Content; 2],
    tag: String,
}

/// Media type and content.
type Logo = (&'static str, Vec<u8>);

struct Assets {
    files: Vec<File>,
    /// One for each language, because a page loads only its own words. They change with any file.
    versions: [String; 2],
}

impl Assets {
    fn new(settings: &Settings, logo: Option<Logo>) -> Assets {
        let sources = Source::all(settings, logo);

        let contents = || sources.iter().map(|source| &*source.content);
        let versions = Language::ALL.map(|language| hash(contents().chain([language.code().as_bytes()])));

        let files = sources.iter().map(|source| File {
            name: source.name,
            media: source.media,
            content: Content::new(source.content.clone()),
            versioned: Language::ALL.map(|language| {
                Content::new(source.for_page(language, &versions[language as usize], &sources))
            }),
            tag: tag([&*source.content].into_iter()),
        });
        Assets { files: files.collect(), versions }
    }
}

/// A file of the page, before it gets a version.
struct Source {
    name: &'static str,
    media: &'static str,
    content: Bytes,
}

impl Source {
    /// The embedded files with the colour of the shop, the words, and the logo.
    fn all(settings: &Settings, logo: Option<Logo>) -> Vec<Source> {
        let color = settings.color.as_deref().and_then(|color| Color::parse(color).ok());
        let color = color.map(Color::style).unwrap_or_default();

        let mut sources = Vec::new();
        for &(name, media, content) in FILES {
            let own_style = if name == PAGE_STYLE { &*color } else { "" };
            let text = String::from_utf8_lossy(content)
                .replace("export * from './dibs-client.js';", include_str!("../event/dibs-client.js"));
            sources.push(Source { name, media, content: compact(&format!("{own_style}{text}")) });
        }

        let words = format!("export default {}", *WORDS);
        sources.push(Source { name: WORDS_FILE, media: SCRIPT, content: words.into() });
        if let Some((media, content)) = logo {
            sources.push(Source { name: "dibs-logo", media, content: content.into() });
        }
        sources
    }

    /// The content for the page in one language. It has only those words, and a script names all other files
    /// with their version.
    fn for_page(&self, language: Language, version: &str, all: &[Source]) -> Bytes {
        if self.name == WORDS_FILE {
            return format!("export default {{{}:{}}}", language.code(), language.words()).into();
        }
        if self.media == SCRIPT
            && let Ok(script) = std::str::from_utf8(&self.content)
        {
            let mut script = script.to_owned();
            for other in all {
                script = script.replace(other.name, &with_version(other.name, version));
            }
            return script.into();
        }
        self.content.clone()
    }
}

/// The event page of a shop.
pub struct Shop {
    settings: Settings,
    logo: Option<Logo>,
    /// Prepared on first use, because many servers never show a page.
    assets: OnceLock<Assets>,
    /// The address at which customers reach the server, without a last slash.
    public_url: Option<String>,
}

impl Default for Shop {
    fn default() -> Shop {
        Shop::new(Settings::default(), None)
    }
}

impl Shop {
    /// Reads the settings. The logo is relative to `folder`.
    ///
    /// # Errors
    /// Says which setting is wrong, and how to write it.
    pub fn parse(text: &str, folder: &Path) -> Result<Shop, String> {
        let settings: Settings = toml::from_str(text).map_err(|error| error.to_string())?;

        let pays = settings.campaign.values().filter_map(|texts| texts.pay.as_ref());
        for link in settings.link.iter().chain(&settings.sign_in_page).chain(pays) {
            check_link(link)?;
        }
        if let Some(color) = &settings.color {
            Color::parse(color)?;
        }

        let logo = settings.logo.as_ref().map(|name| read_logo(&folder.join(name))).transpose()?;
        Ok(Shop::new(settings, logo))
    }

    /// Gives each page an address below this one.
    ///
    /// # Errors
    /// Says how to write the address.
    pub fn at(self, url: &str) -> Result<Shop, String> {
        check_link(url)?;
        if url.contains(['?', '#', ' ']) || url.contains("/e/") {
            return Err(format!(
                "{url:?} must be the address before /e/, such as https://events.example.com"
            ));
        }
        Ok(Shop { public_url: Some(url.trim_end_matches('/').into()), ..self })
    }

    /// The offer of a campaign: the JSON that the log has for it, and for the rest the file.
    pub fn offer(&self, campaign: &str, stored: Option<&[u8]>) -> Offer {
        let Settings { name, link, sign_in_page, color, language, .. } = &self.settings;
        let Texts { title, benefit, conditions, steps, pay } =
            self.settings.campaign.get(campaign).cloned().unwrap_or_default();
        let of_file = Offer {
            title,
            benefit,
            conditions,
            steps,
            pay,
            shop: name.clone(),
            link: link.clone(),
            sign_in_page: sign_in_page.clone(),
            url: self.public_url.as_ref().map(|root| format!("{root}/e/{campaign}")),
            color: color.clone(),
            language: *language,
            ..Offer::default()
        };

        let of_log = stored.and_then(|json| serde_json::from_slice::<Offer>(json).ok());
        of_log.unwrap_or_default().or(of_file)
    }

    /// The name of the logo that the file has.
    pub(crate) fn logo(&self, language: Language) -> Option<String> {
        self.settings.logo.is_some().then(|| self.name("dibs-logo", language))
    }

    fn new(settings: Settings, logo: Option<Logo>) -> Shop {
        Shop { settings, logo, assets: OnceLock::new(), public_url: None }
    }

    fn assets(&self) -> &Assets {
        self.assets.get_or_init(|| Assets::new(&self.settings, self.logo.clone()))
    }

    /// The name that the page uses for a file. Browsers and CDNs keep this file, because its content never
    /// changes.
    pub(crate) fn name(&self, file: &str, language: Language) -> String {
        with_version(file, &self.assets().versions[language as usize])
    }

    /// Names of the scripts that the page loads.
    pub(crate) fn scripts(&self) -> impl Iterator<Item = &'static str> {
        self.assets()
            .files
            .iter()
            .filter(|file| file.media == SCRIPT && file.name != STANDALONE_CLIENT)
            .map(|file| file.name)
    }

    /// Answers a request for a file of the page, with or without a version in its name. `None` if there is no
    /// such file.
    pub fn file(&self, name: &str, request: &HeaderMap) -> Option<Response<Full<Bytes>>> {
        if let Some(digits) = name.strip_circumfix(COLOR_FILE, ".css") {
            return color_stylesheet(digits, request);
        }

        let version = name.split('.').find(|part| is_version(part));
        let plain_name = match version {
            Some(version) => name.replace(&format!(".{version}"), ""),
            None => name.to_owned(),
        };
        let file = self.assets().files.iter().find(|file| file.name == plain_name)?;

        // The version also tells the language.
        let language = self.assets().versions.iter().position(|own| Some(own.as_str()) == version);
        let (cache, content) = match language {
            Some(language) => (IMMUTABLE, &file.versioned[language]),
            // After an update, a page from before can ask for its files for a minute, and gets the new ones.
            None => ("public, max-age=60", &file.content),
        };
        Some(send(request, &file.tag, file.media, headers(cache), content))
    }

    /// Sends an uploaded picture.
    pub fn picture(id: &str, content: Bytes, request: &HeaderMap) -> Response<Full<Bytes>> {
        let media = media_of_picture(&content).unwrap_or("application/octet-stream");
        send(request, &format!("\"{id}\""), media, headers(IMMUTABLE), &Content::uncompressed(content))
    }
}

/// Sends the stylesheet of the colour with these digits. `None` if they are no colour.
fn color_stylesheet(digits: &str, request: &HeaderMap) -> Option<Response<Full<Bytes>>> {
    let style = Color::parse(&format!("#{digits}")).ok()?.style();
    let tag = tag([style.as_bytes()].into_iter());
    let content = Content::uncompressed(style.into());
    Some(send(request, &tag, STYLE, headers("public, max-age=86400"), &content))
}

fn is_version(part: &str) -> bool {
    part.len() == 16 && part.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// A script or stylesheet without indentation, empty lines and lines of comments.
fn compact(source: &str) -> Bytes {
    let is_comment = |line: &str| line.starts_with("//") || line.starts_with("/*") && line.ends_with("*/");
    let lines = source.lines().map(str::trim_start).filter(|line| !line.is_empty() && !is_comment(line));
    lines.collect::<Vec<_>>().join("\n").into()
}

fn headers(cache: &str) -> [(HeaderName, &str); 3] {
    [
        (header::CACHE_CONTROL, cache),
        // A logo can contain a script. It must not run if somebody opens the logo itself.
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::REFERRER_POLICY, "same-origin"),
    ]
}

/// `dibs.js` becomes `dibs.0123456789abcdef.js`.
fn with_version(name: &str, version: &str) -> String {
    match name.split_once('.') {
        Some((name, extension)) => format!("{name}.{version}.{extension}"),
        None => format!("{name}.{version}"),
    }
}

fn read_logo(path: &Path) -> Result<Logo, String> {
    let media = match path.extension().and_then(|extension| extension.to_str()) {
        Some("svg") => IMAGE,
        Some("png") => "image/png",
        Some("webp") => "image/webp",
        Some("jpg" | "jpeg") => "image/jpeg",
        _ => return Err(format!("the logo {} must be an svg, png, webp or jpg file", path.display())),
    };
    let content =
        fs::read(path).map_err(|error| format!("cannot read the logo {}: {error}", path.display()))?;
    if content.len() > LOGO_BYTES {
        return Err(format!("the logo {} has more than {} KB", path.display(), LOGO_BYTES / 1_000));
    }
    Ok((media, content))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_setting() {
        for (text, expected) in [
            ("nam = 'x'", "unknown field `nam`"),
            ("link = 'javascript:alert(1)'", "must begin with https://"),
            ("[campaign.summer]\npay = '/pay'", "must begin with https://"),
            ("name = { ko = '가게' }", "expected a text, or { ko"),
            ("logo = 'missing.svg'", "cannot read the logo"),
            ("logo = 'logo.html'", "must be an svg"),
        ] {
            let error = Shop::parse(text, Path::new("/nowhere")).err().unwrap();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn browsers_keep_the_files_of_the_page_until_they_change() {
        let shop = Shop::default();
        let cache = |shop: &Shop, name: &str| {
            let response = shop.file(name, &HeaderMap::new()).unwrap();
            response.headers()[header::CACHE_CONTROL].to_str().unwrap().contains("immutable")
        };
        let name = shop.name("dibs-button.js", Language::Ko);
        assert!(cache(&shop, &name) && !cache(&shop, "dibs-button.js"));
        let other = Shop::new(Settings::default(), Some((IMAGE, b"<svg/>".to_vec())));
        assert!(
            other.name("dibs-button.js", Language::Ko) != name && !cache(&other, &name),
            "an old page gets the new file"
        );
        for wrong in ["dibs-button.0123456789abcdeg.js", "dibs-button.0123456789abcdef", "0123456789abcdef"] {
            assert!(shop.file(wrong, &HeaderMap::new()).is_none(), "{wrong}");
        }
    }

    #[test]
    fn every_file_of_the_folder_is_served() {
        let shop = Shop::default();
        for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/event")).unwrap() {
            let name = file.unwrap().file_name().into_string().unwrap();
            let name = name.replace(".json", ".js").replace(".d.ts", ".js");
            assert!(shop.file(&name, &HeaderMap::new()).is_some(), "{name}");
        }
    }
}
