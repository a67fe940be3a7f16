//! Personal links: a token that stands for one user in one campaign (docs/decisions/0043).
//!
//! A token is the prefix and, in base64url, a signature and `CAMPAIGN NUL USER NUL TIME`. The time is that of the latest withdrawal
//! before it, or 0. It is a format, because customers keep it.

use std::borrow::Cow;

use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use dibs_decide::Campaign;
use dibs_flow::{LinkHolder, now};
use dibs_model::allotment::Identifier;
use dibs_presses::TokenRefusal;
use hyper::HeaderMap;

use super::user::bearer;
use crate::{App, wire::problem::Problem};

const PREFIX: &str = "dl_";
/// A text message has little room, and each guess needs a request.
const SIGNATURE_BYTES: usize = 12;
/// Fewest digits of a phone number.
const PHONE_DIGITS: usize = 9;
const KOREA: u32 = 82;

/// The same for all spellings of an e-mail address, and of a phone number, which then begins with `+`. Any other id stays as it is.
pub fn person_of(user: &str) -> Cow<'_, str> {
    if user.contains('@') {
        return Identifier::Email.canonical(user).map_or(user.into(), Cow::from);
    }
    // A spreadsheet can add `.0`, and Korean keyboards have wide digits and a letter that looks like a hyphen.
    let narrow =
        |char: char| ('０'..='９').zip('0'..='9').find(|(wide, _)| *wide == char).map(|(_, digit)| digit);
    let chars = user.strip_suffix(".0").unwrap_or(user).chars().map(|char| narrow(char).unwrap_or(char));
    let digits =
        String::from_iter(chars.clone().filter(|char| char.is_ascii_digit() || "+()".contains(*char)));
    let has_words = chars.clone().any(|char| char.is_alphabetic() && char != 'ㅡ');
    let is_long = digits.bytes().filter(u8::is_ascii_digit).count() >= PHONE_DIGITS;
    match Identifier::Phone(KOREA).canonical(&digits).filter(|_| is_long) {
        Some(number) if !has_words || digits.trim_start_matches('(').starts_with("010") => {
            format!("+{number}").into()
        }
        _ => user.into(),
    }
}

/// What a valid token says.
pub(super) struct Link {
    pub(super) campaign: String,
    pub(super) user: String,
}

/// The token of a personal link in a request, without its prefix.
pub(super) fn in_request(headers: &HeaderMap) -> Option<&str> {
    bearer(headers)?.strip_prefix(PREFIX)
}

impl App {
    /// The token of a user's link. It is the same until it is withdrawn.
    pub fn link_token(&self, campaign: &str, user: &str) -> String {
        let text = format!("{campaign}\0{user}\0{}", self.links_withdrawn_at(campaign, user));
        format!("{PREFIX}{}", BASE64URL_NOPAD.encode(&[&self.sign_link(&text), text.as_bytes()].concat()))
    }

    /// Stands for the link of a user in the settings, or without a user for all links of the campaign.
    pub fn link_mark(&self, campaign: &str, user: Option<&str>) -> String {
        HEXLOWER.encode(
            &self
                .secret
                .derive("link marks", &format!("{campaign}\0{}", person_of(user.unwrap_or_default())))[..16],
        )
    }

    /// Stands for a user who has a link in the settings.
    pub fn link_holder(&self, campaign: &str, user: &str) -> LinkHolder {
        let hash = |purpose, id: &str| self.secret.derive(purpose, &format!("{campaign}\0{id}"));
        let (person, spelling) = (hash("link holders", &person_of(user)), hash("link spellings", user));
        (*person.first_chunk().expect("a key is longer"), *spelling.first_chunk().expect("a key is longer"))
    }

    fn links_withdrawn_at(&self, campaign: &str, user: &str) -> i64 {
        let of = |user| self.flow.settings().links_withdrawn_at(&self.link_mark(campaign, user));
        of(Some(user)).max(of(None))
    }

    fn sign_link(&self, text: &str) -> [u8; SIGNATURE_BYTES] {
        *self.secret.derive("links", text).first_chunk().expect("a key is longer")
    }

    pub(super) fn verify_link(&self, token: &str) -> Result<Link, Problem> {
        let bytes = BASE64URL_NOPAD.decode(token.as_bytes()).unwrap_or_default();
        let read = || {
            let (signature, text) = bytes.split_first_chunk::<SIGNATURE_BYTES>()?;
            let text = std::str::from_utf8(text).ok()?;
            // The time of this comparison does not tell where they differ.
            let difference =
                signature.iter().zip(self.sign_link(text)).fold(0, |all, (given, own)| all | (given ^ own));
            let (campaign, rest) = text.split_once('\0').filter(|_| difference == 0)?;
            let (user, since) = rest.rsplit_once('\0')?;
            Some((campaign, user, since.parse::<i64>().ok()?))
        };
        let (campaign, user, since) = read().ok_or_else(|| {
            Problem::unauthorized("this is no link of this server. It may have been cut off")
        })?;
        if since < self.links_withdrawn_at(campaign, user) {
            return Err(Problem::refused_token(
                TokenRefusal::LinkWithdrawn,
                user,
                "the shop has withdrawn this link",
            ));
        }
        if self
            .flow
            .partition(campaign)
            .state()
            .campaign(campaign)
            .is_some_and(|found| has_ended_for(found, user))
        {
            return Err(Problem::refused_token(
                TokenRefusal::LinkEnded,
                user,
                "the event is over, and this link has ended with it",
            ));
        }
        Ok(Link { campaign: campaign.into(), user: user.into() })
    }
}

/// Until its end, a coupon that was used or recalled still tells so.
fn has_ended_for(campaign: &Campaign, user: &str) -> bool {
    campaign.is_over(now())
        && (campaign.position_of(user).is_none() || campaign.have_coupons_ended(now()))
        && campaign.wins_of(user).all(|win| campaign.valid_until(&win).is_some_and(|end| end <= now()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_person_is_the_same_however_their_number_or_address_is_typed() {
        for separator in ["", "-", " ", ".", "/", "_", "\u{a0}", "–", "ㅡ"] {
            for (before, after) in
                [("", ""), ("'", ""), ("\u{202d}", "\u{202c}"), ("tel:", ""), ("김철수 ", "(본인)")]
            {
                let typed = format!("{before}{}{after}", ["010", "1234", "5678"].join(separator));
                assert_eq!(person_of(&typed), "+821012345678", "{typed}");
            }
        }
        for typed in ["０１０-１２３４-５６７８", "1012345678.0", "+82 (0)10 1234 5678"] {
            assert_eq!(person_of(typed), "+821012345678", "{typed}");
        }
        assert_eq!(person_of("Kim@Naver.com"), "kim@naver.com");
        for id in ["A001", "00123", "M2026000123", "550e8400-e29b-41d4"] {
            assert_eq!(person_of(id), id);
        }
    }
}
