//! The names that erased users get (docs/decisions/0024). They are a format: `erased:RANDOM`, or `erased:RANDOM:ENTRY` in a campaign
//! with a draw. Both parts are hexadecimal.

/// How every alias begins.
pub const PREFIX: &str = "erased:";
/// Digits of the random part.
pub const RANDOM_DIGITS: usize = 24;
/// Digits of an entry of a draw.
const ENTRY_DIGITS: usize = 64;

/// Whether this id stands for an erased user.
pub fn is_alias(user: &str) -> bool {
    after_random(user) == Some("") || draw_entry(user).is_some()
}

/// The entry that an erased user has in the public list of a draw.
pub fn draw_entry(user: &str) -> Option<&str> {
    after_random(user)?.strip_prefix(':').filter(|entry| entry.len() == ENTRY_DIGITS && is_hex(entry))
}

fn after_random(user: &str) -> Option<&str> {
    let (random, rest) = user.strip_prefix(PREFIX)?.split_at_checked(RANDOM_DIGITS)?;
    is_hex(random).then_some(rest)
}

fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}
