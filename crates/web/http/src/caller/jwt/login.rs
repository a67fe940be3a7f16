//! Which user a verified token stands for, and whether the shop means it as a login.

use serde_json::Value;

use super::{
    JwtConfig,
    refusal::{Reason, Refusal},
    token::{UNREADABLE, claim, claims_of, names},
};

/// Separates an issuer from its user. No issuer's URL has it.
const SEPARATOR: char = '|';

/// What the configuration says about the claims of a token.
#[derive(Default)]
pub(super) struct Login {
    required: Vec<(String, String)>,
    /// With several issuers whose users are separate, all of them. Otherwise empty.
    issuers: Vec<String>,
}

impl Login {
    pub(super) fn new(config: &JwtConfig) -> Login {
        let issuers = Vec::from_iter(config.issuer.iter().flat_map(|text| names(text)).map(str::to_owned));
        Login {
            required: config.required.clone(),
            issuers: if issuers.len() > 1 && !config.shares_users { issuers } else { Vec::new() },
        }
    }

    /// The id of the `user` that a verified token names, if the token is a login.
    pub(super) fn user_of(&self, token: &str, user: String) -> Result<String, Refusal> {
        if self.required.is_empty() && self.issuers.is_empty() {
            return Ok(user);
        }
        let claims = claims_of(token).ok_or(UNREADABLE)?;
        self.check(&claims)?;
        self.qualify(&claims, user)
    }

    /// Each required claim must have one of its configured values, or be a list with one.
    fn check(&self, claims: &Value) -> Result<(), Refusal> {
        for (name, _) in &self.required {
            let mut allowed = self.required.iter().filter(|(other, _)| other == name);
            if !allowed.any(|(_, wanted)| has_claim(claims, name, wanted)) {
                return Err(
                    Reason::Required.because("the JWT is no login: it lacks a claim of --jwt-require")
                );
            }
        }
        Ok(())
    }

    /// An id is unique only within its issuer (OpenID Connect Core 1.0, 5.7). So users of all but the first
    /// one are `ISSUER|ID`.
    fn qualify(&self, claims: &Value, user: String) -> Result<String, Refusal> {
        let Some((first, others)) = self.issuers.split_first() else { return Ok(user) };
        let Some(issuer) = claims["iss"].as_str() else {
            return Err(Reason::Issuer.because("the JWT must name exactly one issuer (iss)"));
        };

        if issuer == first {
            if others.iter().any(|other| is_qualified_by(&user, other)) {
                return Err(Reason::User.because("the JWT names a user of another issuer"));
            }
            return Ok(user);
        }

        // The later checks of an id see `ISSUER|ID`, and would miss this.
        if user.is_empty() || user.trim() != user {
            return Err(Reason::User.because("the JWT's user is empty, or has spaces around it"));
        }
        Ok(format!("{issuer}{SEPARATOR}{user}"))
    }
}

/// Whether a user id has the form `ISSUER|ID`.
fn is_qualified_by(user: &str, issuer: &str) -> bool {
    user.strip_prefix(issuer).is_some_and(|rest| rest.starts_with(SEPARATOR))
}

/// Whether a claim has this value, or is a list with it.
fn has_claim(claims: &Value, name: &str, wanted: &str) -> bool {
    match claim(claims, name) {
        Some(Value::Array(values)) => values.iter().any(|value| equals_setting(value, wanted)),
        Some(value) => equals_setting(value, wanted),
        None => false,
    }
}

/// A setting is always a string, but it can stand for a number or a boolean.
fn equals_setting(value: &Value, wanted: &str) -> bool {
    match value {
        Value::String(text) => text == wanted,
        Value::Number(_) | Value::Bool(_) => wanted.parse::<Value>().is_ok_and(|wanted| wanted == *value),
        _ => false,
    }
}
