//! The short strings that a checkout sends.

use crate::wire::problem::Problem;
use dibs_model::limits::{ORDER_BYTES, PAYMENT_BYTES};
use serde_json::Value;

/// Returns the text of a field, unless it is empty, too long, or has control characters.
pub fn check_text(name: &str, text: String, max_bytes: usize) -> Result<String, Problem> {
    if text.is_empty() || text.len() > max_bytes || text.chars().any(char::is_control) {
        return Err(Problem::invalid(format!(
            "{name} must be 1 to {max_bytes} bytes without control characters"
        )));
    }
    Ok(text)
}

/// The order that redeems a coupon.
pub fn order_of(value: Value) -> Result<String, Problem> {
    order_within(value, ORDER_BYTES)
}

/// The order that pays for a win.
pub fn payment_of(value: Value) -> Result<String, Problem> {
    order_within(value, PAYMENT_BYTES)
}

/// The order 4711 is the order "4711".
fn order_within(value: Value, max_bytes: usize) -> Result<String, Problem> {
    match value {
        Value::String(text) => check_text("order", text, max_bytes),
        Value::Number(number) if !number.is_f64() => Ok(number.to_string()),
        _ => Err(Problem::invalid("order must be a string or a whole number")),
    }
}
