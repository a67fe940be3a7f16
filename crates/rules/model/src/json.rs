//! Appends strings and numbers to JSON that is written by hand.

use alloc::vec::Vec;

/// Appends `value` as a quoted JSON string.
pub fn write_json_string(value: &str, out: &mut Vec<u8>) {
    if value.bytes().all(|b| b >= 0x20 && b != b'"' && b != b'\\') {
        out.push(b'"');
        out.extend_from_slice(value.as_bytes());
        out.push(b'"');
    } else {
        serde_json::to_writer(out, value).expect("a string always serialises into memory");
    }
}

/// Appends `before` as it is, and then a number.
#[inline]
pub fn write_json_number(before: &str, number: impl itoa::Integer, out: &mut Vec<u8>) {
    out.extend_from_slice(before.as_bytes());
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
}
