//! The files of the console, and the headers that they are sent with.

use std::{
    hash::{DefaultHasher, Hasher},
    io::Read,
    sync::{LazyLock, OnceLock},
};

use bytes::Bytes;
use flate2::{Compression, bufread::GzEncoder};
use http_body_util::Full;
use hyper::{
    HeaderMap, Response, StatusCode,
    header::{self, HeaderName, HeaderValue},
};

pub(crate) const HTML: &str = "text/html; charset=utf-8";
pub(crate) const SCRIPT: &str = "text/javascript; charset=utf-8";
pub(crate) const STYLE: &str = "text/css; charset=utf-8";
pub(crate) const IMAGE: &str = "image/svg+xml";

/// The pages. They share one document, whose script loads the module of the same name.
const PAGES: [&str; 9] =
    ["", "live", "person", "campaigns", "editor", "till", "access", "attention", "reference"];

/// Name, media type and content. `build.rs` lists them.
static FILES: &[(&str, &str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// The contents of [`FILES`].
static CONTENTS: LazyLock<Vec<Content>> =
    LazyLock::new(|| FILES.iter().map(|(_, _, content)| Content::new(Bytes::from_static(content))).collect());

/// What a file contains.
pub(crate) struct Content {
    plain: Bytes,
    /// The same in fewer bytes, made by the first request that accepts it. `None` if nothing is saved.
    gzip: OnceLock<Option<Bytes>>,
}

impl Content {
    /// The content of a file that is sent often.
    pub(crate) fn new(plain: Bytes) -> Content {
        Content { plain, gzip: OnceLock::new() }
    }

    /// A content that is sent once, or is compressed already.
    pub(crate) fn uncompressed(plain: Bytes) -> Content {
        Content { plain, gzip: OnceLock::from(None) }
    }

    fn gzip(&self) -> Option<&Bytes> {
        let compress = || {
            let mut gzip = Vec::new();
            GzEncoder::new(&*self.plain, Compression::best())
                .read_to_end(&mut gzip)
                .expect("reading from memory succeeds");
            (gzip.len() < self.plain.len()).then(|| gzip.into())
        };
        self.gzip.get_or_init(compress).as_ref()
    }

    fn accepted(&self, request: &HeaderMap) -> (Bytes, Option<&'static str>) {
        if accepts_gzip(request)
            && let Some(gzip) = self.gzip()
        {
            return (gzip.clone(), Some("gzip"));
        }
        (self.plain.clone(), None)
    }
}

/// Whether `Accept-Encoding` lists gzip with a weight above 0.
fn accepts_gzip(request: &HeaderMap) -> bool {
    let values = request.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|encoding| {
        let (name, weight) = encoding.split_once(';').unwrap_or((encoding, "q=1"));
        let weight = weight.trim().strip_prefix("q=").and_then(|weight| weight.parse().ok());
        name.trim().eq_ignore_ascii_case("gzip") && weight.is_some_and(|weight: f32| weight > 0.0)
    })
}

/// Nothing may be loaded from elsewhere, and no text of a page can become a script.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob:; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Identifies the content of all files. Every file has this tag, so an open page notices any change of the
/// console.
static TAG: LazyLock<String> = LazyLock::new(|| tag(FILES.iter().map(|(_, _, content)| *content)));

/// The files that each page needs. Otherwise the browser finds them one level after the other. The stylesheet
/// is first, because a browser opens only six connections.
static LINKS: LazyLock<[HeaderValue; PAGES.len()]> = LazyLock::new(|| {
    PAGES.map(|page| {
        let page = module_of(page);
        let modules = modules(page);
        let links: String = modules.iter().map(|name| format!(", <{name}>; rel=modulepreload")).collect();
        format!("<dibs.css>; rel=preload; as=style, <{page}.css>; rel=preload; as=style{links}")
            .parse()
            .expect("the names are ASCII")
    })
});

/// Answers a request for a file. `path` is relative to the console's folder. `None` if there is no such file.
pub fn respond(path: &str, request: &HeaderMap) -> Option<Response<Full<Bytes>>> {
    let name = if PAGES.contains(&path) { "index.html" } else { path };
    let index = FILES.iter().position(|file| file.0 == name)?;
    // Browsers ask each time, and mostly get a short 304.
    let headers = [
        (header::CACHE_CONTROL, "no-cache"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        // The renewal of a session learns from `Referer` that the page has HTTPS.
        (header::REFERRER_POLICY, "same-origin"),
    ];
    let mut response = send(request, &TAG, FILES[index].1, headers, &CONTENTS[index]);
    if let Some(page) = PAGES.iter().position(|page| *page == path) {
        response.headers_mut().insert(header::LINK, LINKS[page].clone());
    }
    Some(response)
}

/// The name of a page's module and stylesheet. `console.js` has the same rule.
fn module_of(page: &str) -> &str {
    if page.is_empty() { "live" } else { page }
}

/// The file that a module imports in this line of its source. Modules are at most one folder deep.
fn imported_by(module: &str, line: &str) -> Option<String> {
    let path = line.split_once(" from '")?.1.strip_suffix("';")?;
    match (path.strip_prefix("./"), module.rsplit_once('/')) {
        (Some(name), Some((folder, _))) => Some(format!("{folder}/{name}")),
        (Some(name), None) => Some(name.into()),
        (None, _) => path.strip_prefix("../").map(Into::into),
    }
}

/// The module of a page, and all that it imports directly or indirectly.
fn modules(page: &str) -> Vec<String> {
    // The list is also the queue of a breadth-first search.
    let mut found = vec![format!("{page}.js")];
    let mut next = 0;
    while let Some((module, _, source)) =
        found.get(next).and_then(|name| FILES.iter().find(|file| file.0 == name))
    {
        for imported in String::from_utf8_lossy(source).lines().filter_map(|line| imported_by(module, line)) {
            if !found.contains(&imported) {
                found.push(imported);
            }
        }
        next += 1;
    }
    found
}

/// Sends a file, or 304 if the browser has cached the content with this ETag (`tag`).
pub(crate) fn send(
    request: &HeaderMap,
    tag: &str,
    media: &str,
    headers: [(HeaderName, &str); 3],
    content: &Content,
) -> Response<Full<Bytes>> {
    let is_cached =
        request.get(header::IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == tag.as_bytes());
    let (content, encoding) = content.accepted(request);

    let mut response = Response::builder()
        .header(header::ETAG, tag)
        .header(header::VARY, "accept-encoding")
        .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    for (name, value) in headers.into_iter().chain(encoding.map(|name| (header::CONTENT_ENCODING, name))) {
        response = response.header(name, value);
    }

    let response = if is_cached {
        response.status(StatusCode::NOT_MODIFIED).body(Full::default())
    } else {
        response.header(header::CONTENT_TYPE, media).body(Full::new(content))
    };
    response.expect("the headers are valid")
}

/// Identifies a content, however it is compressed.
pub(crate) fn tag<'a>(parts: impl Iterator<Item = &'a [u8]>) -> String {
    format!("W/\"{}\"", hash(parts))
}

/// 16 hexadecimal digits that change with the content.
pub(crate) fn hash<'a>(parts: impl Iterator<Item = &'a [u8]>) -> String {
    let mut hasher = DefaultHasher::new();
    for part in parts {
        hasher.write(part);
    }
    format!("{:016x}", hasher.finish())
}

#[cfg(test)]
mod tests {
    use hyper::body::Body;

    use super::*;

    #[test]
    fn a_page_announces_the_modules_that_it_needs() {
        let page = respond("person", &HeaderMap::new()).unwrap();
        let links = page.headers()[header::LINK].to_str().unwrap();
        assert!(links.contains("<waiting.js>; rel=modulepreload") && !links.contains("dots.js"), "{links}");
    }

    #[test]
    fn a_known_file_is_not_sent_again() {
        let first = respond("live", &HeaderMap::new()).unwrap();
        let mut request = HeaderMap::new();
        request.insert(header::IF_NONE_MATCH, first.headers()[header::ETAG].clone());
        assert_eq!(respond("live", &request).unwrap().status(), StatusCode::NOT_MODIFIED);
        request.insert(header::IF_NONE_MATCH, "\"old\"".parse().unwrap());
        assert_eq!(respond("live", &request).unwrap().status(), StatusCode::OK);
    }

    #[test]
    fn every_page_has_its_files() {
        for page in PAGES.map(module_of) {
            for name in modules(page).into_iter().chain([format!("{page}.css")]) {
                assert!(respond(&name, &HeaderMap::new()).is_some(), "{page} needs {name}");
            }
        }
    }

    #[test]
    fn files_are_compressed_for_those_who_accept_it() {
        for (accepted, is_compressed) in [
            (Some("gzip, deflate, br, zstd"), true),
            (Some("br;q=1.0, GZIP; q=0.5"), true),
            (Some("gzip;q=0"), false),
            (Some("identity"), false),
            (None, false),
        ] {
            let mut request = HeaderMap::new();
            if let Some(accepted) = accepted {
                request.insert(header::ACCEPT_ENCODING, accepted.parse().unwrap());
            }
            let response = respond("live.js", &request).unwrap();
            assert_eq!(
                response.headers().contains_key(header::CONTENT_ENCODING),
                is_compressed,
                "{accepted:?}"
            );
            let length = response.body().size_hint().exact().unwrap();
            assert_eq!(length < include_str!("../web/live.js").len() as u64, is_compressed, "{accepted:?}");
        }
    }
}
