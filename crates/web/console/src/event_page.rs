//! The page with the button. It is the same for everybody, so that a CDN can carry it. Its script replaces
//! the content of `<dibs-button>`. Browsers without scripts send the form in it, and get the response as a
//! page.

use bytes::Bytes;
use dibs_api::campaigns::Users;
use http_body_util::Full;
use hyper::{HeaderMap, Response, header};
use serde_json::{Value, json};

use crate::{
    files::{Content, HTML, send, tag},
    language::Language,
    offer::{Offer, Text},
    shop::{COLOR_FILE, PAGE_STYLE, PICTURE_FILE, POLICY, Shop},
};

/// The script that loads all others.
const BUTTON: &str = "dibs-button.js";

/// What the page shows of a campaign.
pub struct Event<'a> {
    /// Id of the campaign.
    pub id: &'a str,
    /// Title of the campaign.
    pub title: &'a str,
    /// How the server identifies the user of a claim.
    pub users: Users,
    /// Whether personal links are the only way to take part.
    pub is_links_only: bool,
    /// Its texts and pictures.
    pub offer: Offer,
    /// Its dates and limits, which the script puts into words.
    pub rules: Value,
}

impl Shop {
    /// Returns a string that occurs only in this campaign's page, also while it is a draft.
    pub fn page_fingerprint(id: &str) -> String {
        format!(r#"<dibs-button campaign="{}""#, escape(id))
    }

    /// Answers a request for the page. Without a language, it has that of the offer.
    pub fn page(
        &self,
        event: &Event<'_>,
        language: Option<Language>,
        request: &HeaderMap,
    ) -> Response<Full<Bytes>> {
        let state = match event.users {
            Users::Header => "form",
            // A personal link works on a server without a login too.
            Users::Jwt | Users::Body => "loading",
        };
        let page = Page::new(self, event, language);
        respond(page.render(&page.link_preview(request), state, &Value::Null), "public, max-age=60", request)
    }

    /// The page with the response to a claim, for browsers without scripts. `state` selects the words, and
    /// `answer` has the values in them.
    pub fn answer(
        &self,
        event: &Event<'_>,
        language: Option<Language>,
        state: &str,
        answer: &Value,
    ) -> Response<Full<Bytes>> {
        respond(
            Page::new(self, event, language).render("", state, answer),
            "private, no-store",
            &HeaderMap::new(),
        )
    }
}

/// The page of an event in one language.
struct Page<'a> {
    shop: &'a Shop,
    event: &'a Event<'a>,
    offer: &'a Offer,
    language: Language,
}

impl<'a> Page<'a> {
    fn new(shop: &'a Shop, event: &'a Event<'a>, language: Option<Language>) -> Page<'a> {
        Page {
            shop,
            event,
            offer: &event.offer,
            language: language.or(event.offer.language).unwrap_or_default(),
        }
    }

    fn text(&self, text: &'a Option<Text>) -> Option<&'a str> {
        text.as_ref().map(|text| text.get(self.language))
    }

    fn texts(&self, texts: &'a [Text]) -> Vec<&'a str> {
        texts.iter().map(|text| text.get(self.language)).collect()
    }

    /// The words of this name. A draw replaces those that are true only of a race.
    fn words(&self, name: &str) -> &'static Value {
        let all = self.language.words();
        let is_draw = self.event.rules["draw_seconds"].as_u64() > Some(0);
        match all["ofDraw"].get(name) {
            Some(of_draw) if is_draw => of_draw,
            _ => &all[name],
        }
    }

    fn word(&self, name: &str) -> &'static str {
        self.words(name).as_str().unwrap_or_default()
    }

    fn title(&self) -> &'a str {
        self.text(&self.offer.title).unwrap_or(self.event.title)
    }

    fn picture(&self) -> Option<String> {
        self.offer.picture.as_ref().map(|id| format!("../{PICTURE_FILE}{id}"))
    }

    /// The tags of Open Graph, from which a messenger makes the card of a link. They need whole addresses.
    fn link_preview(&self, request: &HeaderMap) -> String {
        let offer = self.offer;
        let title = [Some(self.text(&offer.benefit).unwrap_or(self.title())), self.text(&offer.shop)];
        let title = title.into_iter().flatten().collect::<Vec<_>>().join(" | ");
        let generated = offer.generated_description.as_ref().map(|line| line.text.get(self.language));
        let description = match self.text(&offer.description).or(generated) {
            Some(description) => description.to_owned(),
            None => [vec![self.title()], self.texts(&offer.conditions)].concat().join(" · "),
        };

        let mut tags = open_graph_tag("type", "website");
        tags += &open_graph_tag("title", &title);
        tags += &open_graph_tag("description", &description);
        if let Some(url) = &offer.url {
            tags += &open_graph_tag("url", url);
        }
        if let Some(id) = &offer.picture
            && let Some(root) = self.root_url(request)
        {
            tags += &open_graph_tag("image", &format!("{root}/{PICTURE_FILE}{id}"));
        }
        tags
    }

    /// The address before `/e/`: that of the offer, or else that of the request.
    fn root_url(&self, request: &HeaderMap) -> Option<String> {
        if let Some(url) = &self.offer.url
            && let Some((root, _)) = url.rsplit_once("/e/")
        {
            return Some(root.to_owned());
        }

        let header = |name: &str| request.get(name).and_then(|value| value.to_str().ok());
        let scheme = if header("x-forwarded-proto") == Some("https") { "https" } else { "http" };
        Some(format!("{scheme}://{}", header("host")?))
    }

    /// Returns the HTML of the whole page. `link_preview` has the meta tags for shared links. `state` and
    /// `answer` are as in [`Self::answer`].
    fn render(&self, link_preview: &str, state: &str, answer: &Value) -> String {
        let offer = self.offer;
        let [link, pay, sign_in] = [&offer.link, &offer.pay, &offer.sign_in_page]
            .map(|link| escape(link.as_deref().unwrap_or_default()));
        let id = escape(self.event.id);
        let title = escape(self.title());
        let brand = self.brand(&link);
        let for_script = escape(&self.for_script().to_string());
        let content = self.offer() + &self.answer(state, answer);

        let code = self.language.code();
        let other = self.language.other().code();
        let other_name = self.word("other");
        let old_browser = self.word("old_browser");

        let [button, button_style, page_style, icon] =
            [BUTTON, "dibs-button.css", PAGE_STYLE, "dibs-icon.svg"]
                .map(|file| self.shop.name(file, self.language));
        let preloads = self.preload_links();
        let color = self.color_link();

        format!(
            r#"<!doctype html>
<html lang="{code}">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
{link_preview}<link rel="icon" href="../{icon}">
<link rel="stylesheet" href="../{page_style}">
<link rel="stylesheet" href="../{button_style}">
{color}{preloads}<script type="module" src="../{button}"></script>
</head>
<body class="page">
<header>{brand}<a href="?lang={other}" lang="{other}">{other_name}</a></header>
<p class="old-browser">{old_browser}</p>
<main>
<dibs-button campaign="{id}" pay="{pay}" shop="{link}" sign-in="{sign_in}" offer="{for_script}">
<div class="scene">{content}</div>
</dibs-button>
</main>
</body>
</html>
"#
        )
    }

    /// Lets the browser load all scripts at once, instead of one import after the other.
    fn preload_links(&self) -> String {
        let imported = self.shop.scripts().filter(|file| *file != BUTTON);
        imported
            .map(|file| self.shop.name(file, self.language))
            .map(|name| format!("<link rel=\"modulepreload\" href=\"../{name}\">\n"))
            .collect()
    }

    /// The stylesheet with the offer's colour, if it has one. The page's policy forbids inline styles.
    fn color_link(&self) -> String {
        match self.offer.color.as_deref().and_then(|color| color.strip_prefix('#')) {
            Some(digits) => {
                format!("<link rel=\"stylesheet\" href=\"../{COLOR_FILE}{}.css\">\n", escape(digits))
            }
            None => String::new(),
        }
    }

    fn brand(&self, link: &str) -> String {
        let logo = self
            .offer
            .logo
            .as_ref()
            .map(|id| format!("{PICTURE_FILE}{id}"))
            .or_else(|| self.shop.logo(self.language));
        let logo = logo.map(|name| format!(r#"<img src="../{}" alt="">"#, escape(&name))).unwrap_or_default();
        match self.text(&self.offer.shop).map(escape) {
            Some(shop) if !link.is_empty() => format!(r#"<a href="{link}">{logo}{shop}</a>"#),
            shop => format!("<span>{logo}{}</span>", shop.unwrap_or_default()),
        }
    }

    /// The attribute `offer` of the button.
    fn for_script(&self) -> Value {
        let offer = self.offer;
        let names = offer.names.iter().map(|(name, text)| (name.as_str(), text.get(self.language)));
        json!({
            "title": self.title(),
            "benefit": self.text(&offer.benefit),
            "shop": self.text(&offer.shop),
            "picture": self.picture(),
            "conditions": self.texts(&offer.conditions),
            "steps": self.texts(&offer.steps),
            "names": Value::from_iter(names),
            "rules": self.event.rules,
            "links_only": self.event.is_links_only,
        })
    }

    /// The offer as the script draws it, so that nothing moves when it takes over.
    fn offer(&self) -> String {
        let title = escape(self.title());
        let heading = match self.text(&self.offer.benefit) {
            Some(benefit) => format!("<p>{title}</p><h1>{}</h1>", escape(benefit)),
            None => format!("<h1>{title}</h1>"),
        };
        match self.picture() {
            Some(file) => format!(
                r#"<img class="picture" src="{}" alt=""><div class="offer">{heading}</div>"#,
                escape(&file)
            ),
            None => format!(r#"<div class="offer poster">{heading}</div>"#),
        }
    }

    /// A list under its heading. `name` is both its class and the name of the heading.
    fn list(&self, name: &str, tag: &str, texts: &'a [Text]) -> String {
        if texts.is_empty() {
            return String::new();
        }
        let items: String =
            self.texts(texts).into_iter().map(|text| format!("<li>{}</li>", escape(text))).collect();
        format!(r#"<div class="{name}"><b>{}</b><{tag}>{items}</{tag}></div>"#, self.word(name))
    }

    /// Returns the HTML that a browser without JavaScript shows: the form, or the result of a claim. `state`
    /// selects the texts, such as "won", and `answer` is the API's JSON response that fills them in.
    fn answer(&self, state: &str, answer: &Value) -> String {
        // In a campaign without reservations, "expired" can only mean that the coupon's validity has ended,
        // perhaps while the win was queued.
        let state = if state == "expired" && self.event.rules["hold_seconds"] == 0 { "ended" } else { state };

        // Ranks count through all rounds, so the place in line is the rank within the round.
        let mut values = answer.clone();
        if let Some(place) = answer.get("round_rank") {
            values["rank"] = place.clone();
        }

        // The texts of a state are a heading and a sentence.
        let line = |index: usize| fill(self.words(state)[index].as_str().unwrap_or_default(), &values);
        let mut html = format!(r#"<div class="answer"><h2>{}</h2><p>{}</p></div>"#, line(0), line(1));

        // The form cannot identify the user if that needs a JWT, or a user id in the body. Then say so.
        let without_script = match self.event.users {
            Users::Jwt => Some(self.word("noscript")),
            Users::Body if state == "loading" => self.language.words()["not_configured"][1].as_str(),
            _ => None,
        };
        if let Some(text) = without_script {
            html += &format!("<noscript><p>{text}</p></noscript>");
        }

        let has_coupon = matches!(state, "won" | "stopped" | "not_yet_valid");
        if has_coupon && let Some(code) = answer["code"].as_str() {
            html += &format!(
                r#"<p class="panel"><span>{}</span><b class="code">{}</b></p>"#,
                self.word("code"),
                escape(code)
            );
            html += &self.list("steps", "ol", &self.offer.steps);
        }
        if state == "held"
            && let Some(pay) = &self.offer.pay
        {
            html += &format!(r#"<a class="button main" href="{}">{}</a>"#, escape(pay), self.word("pay"));
        }
        html += &self.list("conditions", "ul", &self.offer.conditions);

        if let Some(label) = self.button_label(state) {
            html += &format!(
                r#"<form method="post" class="dock"><button class="button main">{label}</button></form>"#
            );
        }
        html
    }

    /// The label of the form's button. `None` if there is nothing to press.
    fn button_label(&self, state: &str) -> Option<&'static str> {
        // Without scripts, only a header or a cookie can name the user.
        if self.event.users != Users::Header {
            return None;
        }
        match state {
            "form" | "early" | "paused" | "busy" => Some(self.word("submit")),
            "queued_form" | "queue_held" => Some(self.word("checkTurn")),
            "expired" | "draw_pending" | "rejected" => Some(self.word("again")),
            _ => None,
        }
    }
}

fn open_graph_tag(name: &str, content: &str) -> String {
    format!("<meta property=\"og:{name}\" content=\"{}\">\n", escape(content))
}

fn respond(page: String, cache: &str, request: &HeaderMap) -> Response<Full<Bytes>> {
    let headers = [
        (header::CACHE_CONTROL, cache),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        // With "no-referrer", browsers would not say that the form comes from this page.
        (header::REFERRER_POLICY, "same-origin"),
    ];
    send(request, &tag([page.as_bytes()].into_iter()), HTML, headers, &Content::uncompressed(page.into()))
}

/// Replaces `{name}` in a text with the value of this name.
fn fill(text: &str, values: &Value) -> String {
    let mut filled = escape(text);
    for (name, value) in values.as_object().into_iter().flatten() {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        filled = filled.replace(&format!("{{{name}}}"), &escape(&value));
    }
    filled
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use std::{
        path::Path,
        task::{Context, Poll, Waker},
    };

    use http_body_util::BodyExt;

    use super::*;

    fn text(response: Response<Full<Bytes>>) -> String {
        // The body is in memory, so it is there at once.
        let mut body = std::pin::pin!(response.into_body().collect());
        match body.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Ok(body)) => String::from_utf8(body.to_bytes().to_vec()).unwrap(),
            _ => panic!("the body is not in memory"),
        }
    }

    fn event(shop: &Shop, users: Users) -> Event<'static> {
        Event {
            id: "c",
            title: "c",
            users,
            is_links_only: false,
            offer: shop.offer("c", None),
            rules: Value::Null,
        }
    }

    #[test]
    fn texts_of_the_shop_and_of_the_campaign_stay_texts() {
        let settings = "name = '<b>Shop'\n[campaign.c]\nbenefit = '<i>10%'\nsteps = ['\"<u>']";
        let shop = Shop::parse(settings, Path::new("")).unwrap();
        let event = Event { title: "<script>alert(1)</script>", ..event(&shop, Users::Header) };
        let page = text(shop.answer(&event, None, "won", &json!({"rank": 7, "code": "<a>"})));
        for tag in ["<b>Shop", "<i>", "<u>", "<script>", "<a>"] {
            assert!(!page.contains(tag), "{tag} in {page}");
        }
        assert!(page.contains("7번째로 받으셨어요."));
    }

    #[test]
    fn a_win_of_a_later_round_has_its_place_in_that_round() {
        let shop = Shop::default();
        let answer = json!({"rank": 7, "round": 2, "round_rank": 3, "code": "7K2M"});
        let page = text(shop.answer(&event(&shop, Users::Header), None, "won", &answer));
        assert!(page.contains("3번째") && !page.contains("7번째"), "{page}");
    }

    #[test]
    fn a_recalled_coupon_has_its_reason_and_no_code() {
        let shop = Shop::default();
        let answer = json!({"code": "7K2M", "recall_reason": "<b>price"});
        let page = |state| text(shop.answer(&event(&shop, Users::Header), None, state, &answer));
        assert!(page("recalled").contains("&lt;b&gt;price"));
        assert!(!page("recalled").contains("7K2M"));
        assert!(page("stopped").contains("7K2M"));
    }

    #[test]
    fn only_a_server_that_knows_its_users_offers_a_form() {
        for (users, has_form) in [(Users::Header, true), (Users::Jwt, false), (Users::Body, false)] {
            let event = event(&Shop::default(), users);
            let page = text(Shop::default().page(&event, Some(Language::En), &HeaderMap::new()));
            assert_eq!(page.contains("<form"), has_form, "{users:?}");
        }
    }

    #[test]
    fn the_page_needs_less_than_42_kb_on_the_wire() {
        let shop = Shop::default();
        let request = HeaderMap::from_iter([(header::ACCEPT_ENCODING, "gzip".parse().unwrap())]);
        let files = crate::shop::FILES
            .iter()
            .map(|(name, ..)| *name)
            .filter(|name| !name.ends_with(".js"))
            .chain(shop.scripts())
            .filter_map(|name| shop.file(&shop.name(name, Language::Ko), &request));
        let all = files.chain([shop.page(&event(&shop, Users::Header), None, &request)]);
        let bytes: u64 = all.map(|response| hyper::body::Body::size_hint(response.body()).lower()).sum();
        assert!(bytes < 42_000, "{bytes} bytes");
    }
}
