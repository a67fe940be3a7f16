//! Suggestions for misspelt settings.

use dibs_client::similar::closest;

/// Maximum number of valid names that an error lists.
const MAX_LISTED: usize = 12;

/// Replaces the names in serde's "unknown field `x`, expected one of …" with the most similar one.
///
/// If none is similar, only a short list is kept. Other messages are returned unchanged.
pub(super) fn suggest_field(message: &str) -> String {
    shorten(message).unwrap_or_else(|| message.to_owned())
}

fn shorten(message: &str) -> Option<String> {
    let (before, rest) = message.split_once("unknown field `")?;
    let (typed, rest) = rest.split_once("`, expected ")?;
    let (list, after) = rest.rsplit_once('`')?;
    let names = list.split('`').skip(1).step_by(2);
    let problem = format!("{before}unknown field `{typed}`{}", after.trim_end());
    match closest(typed, names.clone()) {
        Some(name) => Some(format!("{problem}. Did you mean `{name}`?")),
        None => (names.count() > MAX_LISTED)
            .then(|| format!("{problem}. If an earlier release had it, CHANGELOG.md says what to do")),
    }
}
