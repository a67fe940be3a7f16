//! The short texts that a checkout sends.

use crate::wire::problem::Problem;

pub(super) fn check_text(name: &str, text: String, max_bytes: usize) -> Result<String, Problem> {
    if text.is_empty() || text.len() > max_bytes || text.chars().any(char::is_control) {
        return Err(Problem::invalid(format!(
            "{name} must be 1 to {max_bytes} bytes without control characters"
        )));
    }
    Ok(text)
}
