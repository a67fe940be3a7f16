//! Reads lines from standard input and parses them like Kafka's console producer.

use std::io::{BufRead, Read};

use dibs_client::Properties;
use tokio::sync::mpsc;

use super::format::TextFormat;

/// Maximum number of lines in a chunk.
const CHUNK_LINES: usize = 512;
/// Maximum number of chunks that are read ahead of the producer.
const MAX_PENDING_CHUNKS: usize = 8;

/// Reads lines on a thread of its own and returns them in chunks, without their line ends.
///
/// The thread stops at the next line after the receiver is dropped.
pub(super) fn read_lines(input: impl Read + Send + 'static) -> mpsc::Receiver<std::io::Result<Vec<Vec<u8>>>> {
    let (sender, receiver) = mpsc::channel(MAX_PENDING_CHUNKS);
    std::thread::spawn(move || send_lines(input, &sender));
    receiver
}

/// Reads lines and sends them in chunks, until the input ends or fails, or the receiver is dropped.
fn send_lines(input: impl Read, sender: &mpsc::Sender<std::io::Result<Vec<Vec<u8>>>>) {
    let mut input = std::io::BufReader::with_capacity(1 << 16, input);
    let mut chunk = Vec::new();
    loop {
        let mut line = Vec::new();
        match input.read_until(b'\n', &mut line) {
            Ok(0) => break,
            Ok(_) => chunk.push(without_line_end(line)),
            Err(error) => {
                let _ = sender.blocking_send(Err(error));
                return;
            }
        }

        // Sends a typed line at once. Piped input has more lines in the buffer, so it fills whole chunks.
        let has_more = input.buffer().contains(&b'\n');
        let is_due = !has_more || chunk.len() == CHUNK_LINES;
        if is_due {
            let sent = sender.blocking_send(Ok(std::mem::take(&mut chunk)));
            if sent.is_err() {
                return;
            }
        }
    }

    if !chunk.is_empty() {
        let _ = sender.blocking_send(Ok(chunk));
    }
}

fn without_line_end(mut line: Vec<u8>) -> Vec<u8> {
    if line.pop_if(|last| *last == b'\n').is_some() {
        line.pop_if(|last| *last == b'\r');
    }
    line
}

/// Parser for lines with keys, headers and nulls. Its settings are those of Kafka's `LineMessageReader`.
#[derive(Debug)]
pub(super) struct LineParser {
    parse_key: bool,
    key_separator: Vec<u8>,
    parse_headers: bool,
    headers_delimiter: Vec<u8>,
    headers_separator: Vec<u8>,
    headers_key_separator: Vec<u8>,
    /// Whether a missing separator is accepted instead of being an error.
    ignore_error: bool,
    null_marker: Option<Vec<u8>>,
    key_format: TextFormat,
    value_format: TextFormat,
}

/// Names and values of headers.
type ParsedHeaders = Vec<(String, Option<Vec<u8>>)>;

/// The parts of a record in one line.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ParsedLine {
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Option<Vec<u8>>,
    pub(super) headers: ParsedHeaders,
}

impl LineParser {
    /// Takes the parser's settings out of `properties`.
    pub(super) fn new(
        properties: &mut Properties,
        key_format: TextFormat,
        value_format: TextFormat,
    ) -> Result<LineParser, String> {
        let mut flag = |name: &str| {
            let value = properties.take_as::<bool>(name).map_err(|e| e.to_string());
            value.map(Option::unwrap_or_default)
        };
        let parse_key = flag("parse.key")?;
        let parse_headers = flag("parse.headers")?;
        let ignore_error = flag("ignore.error")?;
        let null_marker = properties.take_raw("null.marker").map(String::into_bytes);

        let mut separator = |name: &str, default: &str| match properties.take_raw(name) {
            Some(text) if text.is_empty() => Err(format!("{name} must not be empty")),
            text => Ok(text.unwrap_or_else(|| default.to_owned()).into_bytes()),
        };
        Ok(LineParser {
            parse_key,
            parse_headers,
            ignore_error,
            null_marker,
            key_separator: separator("key.separator", "\t")?,
            headers_delimiter: separator("headers.delimiter", "\t")?,
            headers_separator: separator("headers.separator", ",")?,
            headers_key_separator: separator("headers.key.separator", ":")?,
            key_format,
            value_format,
        })
    }

    /// Parses `[headers DELIMITER] [key SEPARATOR] value`. Headers and key are only expected if the settings
    /// say so.
    pub(super) fn parse(&self, line: &[u8]) -> Result<ParsedLine, String> {
        let mut parsed = ParsedLine::default();
        let mut rest = line;
        if self.parse_headers
            && let Some(headers) = self.take_until(&mut rest, &self.headers_delimiter, "headers.delimiter")?
        {
            parsed.headers = self.split_headers(headers)?;
        }
        if self.parse_key
            && let Some(key) = self.take_until(&mut rest, &self.key_separator, "key.separator")?
        {
            parsed.key = self.encode(self.key_format, key).map_err(|e| format!("key: {e}"))?;
        }
        parsed.value = self.encode(self.value_format, rest).map_err(|e| format!("value: {e}"))?;
        Ok(parsed)
    }

    /// Removes the text before the separator, and the separator, from `rest`. Returns the text.
    ///
    /// If there is no separator, returns `None` with `ignore.error` and an error otherwise.
    fn take_until<'a>(
        &self,
        rest: &mut &'a [u8],
        separator: &[u8],
        name: &str,
    ) -> Result<Option<&'a [u8]>, String> {
        match find(rest, separator) {
            Some(at) => {
                let text = &rest[..at];
                *rest = &rest[at + separator.len()..];
                Ok(Some(text))
            }
            None if self.ignore_error => Ok(None),
            None => Err(format!(
                "there is no {name} ({:?}) in {:?}",
                String::from_utf8_lossy(separator),
                String::from_utf8_lossy(rest)
            )),
        }
    }

    /// Parses the headers of a line, such as `a:1,b:2`, into names and values. The null marker stands for no
    /// headers, or for a header without a value.
    fn split_headers(&self, text: &[u8]) -> Result<ParsedHeaders, String> {
        if self.is_null(text) {
            return Ok(Vec::new());
        }

        let mut headers = Vec::new();
        let mut rest = Some(text);
        while let Some(text) = rest {
            let (header, after) = match find(text, &self.headers_separator) {
                Some(at) => (&text[..at], Some(&text[at + self.headers_separator.len()..])),
                None => (text, None),
            };
            rest = after;

            let (name, value) = match find(header, &self.headers_key_separator) {
                Some(at) => {
                    let value = &header[at + self.headers_key_separator.len()..];
                    (&header[..at], (!self.is_null(value)).then(|| value.to_vec()))
                }
                None if self.ignore_error => (header, None),
                None => {
                    return Err(format!(
                        "there is no headers.key.separator ({:?}) in the header {:?}",
                        String::from_utf8_lossy(&self.headers_key_separator),
                        String::from_utf8_lossy(header)
                    ));
                }
            };
            headers.push((String::from_utf8_lossy(name).into_owned(), value));
        }
        Ok(headers)
    }

    fn encode(&self, format: TextFormat, text: &[u8]) -> Result<Option<Vec<u8>>, String> {
        if self.is_null(text) { Ok(None) } else { format.encode(text).map(Some) }
    }

    fn is_null(&self, text: &[u8]) -> bool {
        self.null_marker.as_deref() == Some(text)
    }
}

fn find(text: &[u8], part: &[u8]) -> Option<usize> {
    text.windows(part.len()).position(|window| window == part)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text_parser(settings: &str) -> LineParser {
        LineParser::new(&mut Properties::parse(settings).unwrap(), TextFormat::String, TextFormat::String)
            .unwrap()
    }

    #[test]
    fn by_default_a_line_contains_only_the_value() {
        let parsed = text_parser("").parse(b"a\tb").unwrap();
        assert_eq!(parsed, ParsedLine { value: Some(b"a\tb".to_vec()), ..ParsedLine::default() });
    }

    #[test]
    fn a_line_can_contain_headers_key_and_nulls() {
        let parser = text_parser("parse.key=true\nparse.headers=true\nkey.separator==\nnull.marker=NULL");
        let parsed = parser.parse(b"h:1,i:NULL\tk=v=w").unwrap();
        assert_eq!(parsed.key.as_deref(), Some(&b"k"[..]));
        assert_eq!(parsed.value.as_deref(), Some(&b"v=w"[..]));
        assert_eq!(parsed.headers, [("h".to_owned(), Some(b"1".to_vec())), ("i".to_owned(), None)]);
        assert_eq!(parser.parse(b"NULL\tNULL=NULL").unwrap(), ParsedLine::default());
        assert!(parser.parse(b"no delimiter").unwrap_err().contains("headers.delimiter"));
        assert!(parser.parse(b"h:1\tno separator").unwrap_err().contains("key.separator"));
        assert!(parser.parse(b"h\tk=v").unwrap_err().contains("headers.key.separator"));
    }

    #[test]
    fn key_and_value_have_their_own_formats() {
        let mut settings = Properties::parse("parse.key=true\nkey.separator=:").unwrap();
        let parser = LineParser::new(&mut settings, TextFormat::Long, TextFormat::Int).unwrap();
        let parsed = parser.parse(b"7:8").unwrap();
        assert_eq!(parsed.key, Some(vec![0, 0, 0, 0, 0, 0, 0, 7]));
        assert_eq!(parsed.value, Some(vec![0, 0, 0, 8]));
        assert!(parser.parse(b"x:8").unwrap_err().starts_with("key:"));
    }

    #[test]
    fn lines_are_returned_without_line_ends() {
        let mut chunks = read_lines(&b"a\r\nb\n\nlast"[..]);
        let mut lines = Vec::new();
        while let Some(chunk) = chunks.blocking_recv() {
            lines.extend(chunk.unwrap());
        }
        assert_eq!(lines, [&b"a"[..], b"b", b"", b"last"]);
    }
}
