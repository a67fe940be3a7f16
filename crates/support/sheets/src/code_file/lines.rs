//! The lines of a text file, one at a time.

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

use super::{bounds, unclear::Unclear};

/// Bytes that are decoded at once.
const CHUNK_BYTES: usize = 64 * 1024;
/// Bytes that tell the encoding, from the first one that is not ASCII. The detector is too slow for a whole
/// list.
const DETECTED_BYTES: usize = 64 * 1024;

/// The encoding that a byte order mark names, else UTF-8, else the detected one.
pub(super) fn encoding_of(bytes: &[u8]) -> &'static Encoding {
    match Encoding::for_bom(bytes) {
        Some((marked, _)) => marked,
        None if str::from_utf8(bytes).is_ok() => UTF_8,
        None => detect_encoding(bytes),
    }
}

/// The name of an encoding that was detected. `None` for Unicode, which a file proves.
pub(super) fn assumed_name(encoding: &'static Encoding) -> Option<&'static str> {
    (encoding.output_encoding() != UTF_8).then(|| encoding.name())
}

/// With the hint for Korea, a text that is valid in CP949 is Korean, however short it is.
fn detect_encoding(bytes: &[u8]) -> &'static Encoding {
    let end = bytes.len().min(Encoding::ascii_valid_up_to(bytes) + DETECTED_BYTES);
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    // As a prefix, a file that is cut within a character keeps its encoding, and its decoder rejects it.
    detector.feed(&bytes[..end], false);
    detector.guess(Some(b"kr"), Utf8Detection::Allow)
}

pub(super) fn not_a_text() -> Unclear {
    let why = "the file is neither an Excel workbook nor a whole text in a known encoding. Save it as UTF-8";
    Unclear::new("unreadable", why)
}

pub(super) struct Lines<'a> {
    /// `None` when all bytes are decoded.
    rest: Option<&'a [u8]>,
    decoder: Decoder,
    decoded: String,
    /// Start of the next line in `decoded`.
    start: usize,
    is_after_return: bool,
    /// Number of the last line that was returned, from 1.
    pub(super) number: usize,
}

impl<'a> Lines<'a> {
    pub(super) fn new(bytes: &'a [u8], encoding: &'static Encoding) -> Lines<'a> {
        Lines {
            rest: Some(bytes),
            decoder: encoding.new_decoder_with_bom_removal(),
            decoded: String::new(),
            start: 0,
            is_after_return: false,
            number: 0,
        }
    }

    /// The next line without its LF, CRLF or CR.
    pub(super) fn next_line(&mut self) -> Result<Option<&str>, Unclear> {
        let mut searched = 0;
        let length = loop {
            let unread = &self.decoded.as_bytes()[self.start..];
            // The LF of a CRLF may arrive in a later chunk than its CR.
            if !unread.is_empty() && std::mem::take(&mut self.is_after_return) && unread[0] == b'\n' {
                self.start += 1;
                continue;
            }

            match unread[searched..].iter().position(|byte| matches!(byte, b'\n' | b'\r')) {
                Some(found) => break searched + found,
                None if unread.len() > bounds::PIECE_BYTES => return Err(too_long_row()),
                None => searched = unread.len(),
            }
            if !self.decode_more()? {
                if searched == 0 {
                    return Ok(None);
                }
                break searched;
            }
        };

        let start = self.start;
        let end = start + length;
        self.is_after_return = self.decoded.as_bytes().get(end) == Some(&b'\r');
        self.start = self.decoded.len().min(end + 1);
        self.number += 1;
        Ok(Some(&self.decoded[start..end]))
    }

    /// Returns false at the end of the text.
    fn decode_more(&mut self) -> Result<bool, Unclear> {
        let Some(rest) = self.rest else { return Ok(false) };
        let (chunk, rest) = rest.split_at(rest.len().min(CHUNK_BYTES));
        self.decoded.drain(..std::mem::take(&mut self.start));
        self.decoded.reserve(self.decoder.max_utf8_buffer_length(chunk.len()).expect("a chunk is small"));
        let before = self.decoded.len();
        let (result, _) =
            self.decoder.decode_to_string_without_replacement(chunk, &mut self.decoded, rest.is_empty());
        if result != DecoderResult::InputEmpty || self.decoded[before..].contains('\0') {
            return Err(not_a_text());
        }
        self.rest = Some(rest).filter(|rest| !rest.is_empty());
        Ok(true)
    }
}

pub(super) fn too_long_row() -> Unclear {
    bounds::exceeded(format_args!("{} MiB in one row", bounds::PIECE_BYTES >> 20))
}
