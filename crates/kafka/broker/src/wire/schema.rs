//! Validates requests against Kafka's schemas before they are decoded.
//!
//! The decoders of `kafka-protocol` allocate memory for as many elements as an array announces. This check
//! runs first and allocates nothing. It uses Kafka's schemas (`requests.txt`). A request that passes contains
//! all announced elements, so the memory for decoding is proportional to the bytes that were sent.

use std::sync::LazyLock;

use super::primitives::varint;

/// Maximum number of array elements in one request, over all arrays. An element can be a single byte on the
/// wire and take about 100 bytes when decoded. Without this limit, a frame of 100 MiB could use 10 GiB of
/// memory.
pub(crate) const MAX_ELEMENTS: usize = 1 << 20;

/// A request that does not match the schema of its version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed request: {0}")]
pub(crate) struct Malformed(pub(crate) &'static str);

/// An inclusive range of versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Versions(pub(crate) i16, pub(crate) i16);

impl Versions {
    const NONE: Versions = Versions(1, 0);

    pub(crate) fn has(self, version: i16) -> bool {
        self.0 <= version && version <= self.1
    }

    fn parse(text: &str) -> Versions {
        let number = |s: &str| s.parse().unwrap_or(i16::MAX);
        match text.split_once('-') {
            _ if text == "none" => Versions::NONE,
            Some((from, to)) => Versions(number(from), number(to)),
            None => match text.strip_suffix('+') {
                Some(from) => Versions(number(from), i16::MAX),
                None => Versions(number(text), number(text)),
            },
        }
    }
}

#[derive(Debug)]
enum FieldType {
    /// A value with a fixed size, in bytes.
    Fixed(usize),
    Text,
    Bytes,
    Struct(Vec<Field>),
}

#[derive(Debug)]
struct Field {
    field_type: FieldType,
    array: bool,
    versions: Versions,
    nullable: Versions,
    tag: Option<(u32, Versions)>,
}

#[derive(Debug)]
pub(crate) struct RequestSchema {
    key: i16,
    pub(crate) versions: Versions,
    flexible: Versions,
    fields: Vec<Field>,
}

static SCHEMAS: LazyLock<Vec<RequestSchema>> = LazyLock::new(|| parse(include_str!("requests.txt")));

/// The schema of an API's requests. `None` if the API is unknown.
pub(crate) fn schema(key: i16) -> Option<&'static RequestSchema> {
    SCHEMAS.iter().find(|schema| schema.key == key)
}

impl RequestSchema {
    /// Whether this version is flexible, that is, has tagged fields and compact lengths.
    pub(crate) fn is_flexible(&self, version: i16) -> bool {
        self.flexible.has(version)
    }

    /// Checks that a request body contains all fields of this version.
    pub(crate) fn check(&self, body: &[u8], version: i16) -> Result<(), Malformed> {
        let flexible = self.is_flexible(version);
        let mut checker = Checker { rest: body, version, flexible, elements: 0 };
        checker.fields(&self.fields)?;
        Ok(())
    }
}

/// Position and limits of one check.
struct Checker<'a> {
    rest: &'a [u8],
    version: i16,
    flexible: bool,
    elements: usize,
}

impl Checker<'_> {
    fn fields(&mut self, fields: &[Field]) -> Result<(), Malformed> {
        let version = self.version;
        let tagged = |f: &Field| f.tag.is_some_and(|(_, versions)| versions.has(version));
        for field in fields.iter().filter(|f| f.versions.has(version) && !tagged(f)) {
            self.value(field)?;
        }
        if self.flexible { self.tags(fields) } else { Ok(()) }
    }

    fn tags(&mut self, fields: &[Field]) -> Result<(), Malformed> {
        let count = self.varint()? as usize;
        self.check_count(count)?;

        for _ in 0..count {
            let tag = self.varint()?;
            let size = self.varint()? as usize;
            let known = fields.iter().find(|field| {
                field.tag.is_some_and(|(number, versions)| number == tag && versions.has(self.version))
            });
            let after = self.rest.get(size..).ok_or(Malformed("a tagged field is incomplete"))?;

            match known {
                Some(field) => {
                    self.value(field)?;
                    if self.rest.len() != after.len() {
                        return Err(Malformed("the value of a tagged field does not match its size"));
                    }
                }
                None => self.rest = after,
            }
        }
        Ok(())
    }

    fn value(&mut self, field: &Field) -> Result<(), Malformed> {
        let nullable = field.nullable.has(self.version);
        if !field.array {
            return match &field.field_type {
                FieldType::Struct(_) if nullable && self.take(1)? == [0xff] => Ok(()),
                field_type => self.single_value(field_type, nullable),
            };
        }
        let Some(count) = self.length(true, nullable)? else { return Ok(()) };
        self.check_count(count)?;
        match &field.field_type {
            FieldType::Fixed(size) => self.take(count * size).map(drop),
            field_type => (0..count).try_for_each(|_| self.single_value(field_type, false)),
        }
    }

    fn single_value(&mut self, field_type: &FieldType, nullable: bool) -> Result<(), Malformed> {
        let length = match field_type {
            FieldType::Fixed(size) => Some(*size),
            FieldType::Struct(fields) => return self.fields(fields),
            // Kafka has this limit in every version. It lets records store string lengths in 16 bits.
            FieldType::Text => match self.length(false, nullable)? {
                Some(length) if length > i16::MAX as usize => {
                    return Err(Malformed("a text that is too long"));
                }
                length => length,
            },
            FieldType::Bytes => self.length(true, nullable)?,
        };
        self.take(length.unwrap_or(0)).map(drop)
    }

    /// Checks an announced number of elements. Each element needs at least one of the remaining bytes.
    fn check_count(&mut self, count: usize) -> Result<(), Malformed> {
        self.elements = self.elements.saturating_add(count);
        if count > self.rest.len() || self.elements > MAX_ELEMENTS {
            return Err(Malformed("an array announces too many elements"));
        }
        Ok(())
    }

    /// Reads the length of a string, byte string or array. `None` is null. Flexible versions use a varint.
    /// Other versions use 32 bits if `wide` is set, otherwise 16 bits.
    fn length(&mut self, wide: bool, nullable: bool) -> Result<Option<usize>, Malformed> {
        let length = if self.flexible {
            i64::from(self.varint()?) - 1
        } else if wide {
            i64::from(i32::from_be_bytes(self.bytes()?))
        } else {
            i64::from(i16::from_be_bytes(self.bytes()?))
        };
        match usize::try_from(length) {
            Ok(length) => Ok(Some(length)),
            Err(_) if length == -1 && nullable => Ok(None),
            Err(_) => Err(Malformed("negative length")),
        }
    }

    fn bytes<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let mut bytes = [0; N];
        bytes.copy_from_slice(self.take(N)?);
        Ok(bytes)
    }

    fn take(&mut self, n: usize) -> Result<&[u8], Malformed> {
        let (taken, rest) = self.rest.split_at_checked(n).ok_or(Malformed("the request is incomplete"))?;
        self.rest = rest;
        Ok(taken)
    }

    fn varint(&mut self) -> Result<u32, Malformed> {
        let (value, size) = varint(self.rest).ok_or(Malformed("invalid varint"))?;
        self.rest = &self.rest[size..];
        Ok(value)
    }
}

fn parse(text: &str) -> Vec<RequestSchema> {
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();

    let mut schemas = Vec::new();
    let mut at = 0;
    while at < lines.len() {
        // api KEY NAME VERSIONS flexible VERSIONS
        let words: Vec<&str> = lines[at].split_whitespace().collect();
        at += 1;
        schemas.push(RequestSchema {
            key: words[1].parse().unwrap_or(-1),
            versions: Versions::parse(words[3]),
            flexible: Versions::parse(words[5]),
            fields: parse_fields(&lines, &mut at, 2),
        });
    }
    schemas
}

/// Parses the lines from `at` on that are indented by `depth` spaces, and advances `at` past them.
fn parse_fields(lines: &[&str], at: &mut usize, depth: usize) -> Vec<Field> {
    let mut fields = Vec::new();
    while let Some(line) = lines.get(*at)
        && line.len() - line.trim_start().len() == depth
    {
        *at += 1;

        // FIELD TYPE VERSIONS [null VERSIONS] [tag NUMBER VERSIONS]
        let words: Vec<&str> = line.split_whitespace().collect();
        let words_after =
            |keyword: &str| words.iter().position(|word| *word == keyword).map(|index| &words[index + 1..]);
        let type_name = words[1];
        let versions = words[2];
        let field_type = match type_name.trim_start_matches("[]") {
            "struct" => FieldType::Struct(parse_fields(lines, at, depth + 2)),
            "string" => FieldType::Text,
            "bytes" | "records" => FieldType::Bytes,
            "bool" | "int8" => FieldType::Fixed(1),
            "int16" | "uint16" => FieldType::Fixed(2),
            "int32" => FieldType::Fixed(4),
            "uuid" => FieldType::Fixed(16),
            _ => FieldType::Fixed(8),
        };

        fields.push(Field {
            field_type,
            array: type_name.starts_with("[]"),
            versions: Versions::parse(versions),
            nullable: words_after("null").map_or(Versions::NONE, |rest| Versions::parse(rest[0])),
            tag: words_after("tag")
                .map(|rest| (rest[0].parse().unwrap_or(u32::MAX), Versions::parse(rest[1]))),
        });
    }
    fields
}

#[cfg(test)]
pub(crate) mod samples {
    //! Generates random requests that match their schemas.

    use super::{super::primitives::put_varint, *};

    const TEXTS: &[&str] = &["t", "g", "", "m", "consumer", "range", "retention.ms", "1", "uniform", "__x"];

    /// Generates a request body. `bytes` is used for every field of the type bytes or records.
    pub(crate) fn request(
        rng: &mut fastrand::Rng,
        schema: &RequestSchema,
        version: i16,
        bytes: &[u8],
    ) -> Vec<u8> {
        let mut sample =
            Sample { rng, version, flexible: schema.is_flexible(version), bytes, out: Vec::new() };
        sample.fields(&schema.fields);
        sample.out
    }

    struct Sample<'a> {
        rng: &'a mut fastrand::Rng,
        version: i16,
        flexible: bool,
        bytes: &'a [u8],
        out: Vec<u8>,
    }

    impl Sample<'_> {
        fn fields(&mut self, fields: &[Field]) {
            let version = self.version;
            let is_tagged = |f: &Field| f.tag.is_some_and(|(_, v)| v.has(version));
            for field in fields.iter().filter(|f| f.versions.has(version) && !is_tagged(f)) {
                self.value(field);
            }
            if !self.flexible {
                return;
            }
            let tagged: Vec<&Field> =
                fields.iter().filter(|f| is_tagged(f)).filter(|_| self.rng.bool()).collect();
            put_varint(&mut self.out, tagged.len());
            for field in tagged {
                let before = std::mem::take(&mut self.out);
                self.value(field);
                let value = std::mem::replace(&mut self.out, before);
                put_varint(&mut self.out, field.tag.map_or(0, |t| t.0) as usize);
                put_varint(&mut self.out, value.len());
                self.out.extend(value);
            }
        }

        fn value(&mut self, field: &Field) {
            let nullable = field.nullable.has(self.version);
            let null = nullable && self.rng.u8(..4) == 0;
            if field.array {
                if null {
                    return self.length(None, true);
                }
                let count = self.rng.usize(..3);
                self.length(Some(count), true);
                return (0..count).for_each(|_| self.single_value(&field.field_type, false));
            }
            if let FieldType::Struct(_) = field.field_type
                && nullable
            {
                self.out.push(if null { 0xff } else { 1 });
                if null {
                    return;
                }
            }
            self.single_value(&field.field_type, null);
        }

        fn single_value(&mut self, field_type: &FieldType, null: bool) {
            match field_type {
                FieldType::Struct(fields) => self.fields(fields),
                FieldType::Text | FieldType::Bytes if null => {
                    self.length(None, matches!(field_type, FieldType::Bytes))
                }
                FieldType::Text => {
                    let text = TEXTS[self.rng.usize(..TEXTS.len())];
                    self.length(Some(text.len()), false);
                    self.out.extend(text.as_bytes());
                }
                FieldType::Bytes => {
                    self.length(Some(self.bytes.len()), true);
                    self.out.extend(self.bytes);
                }
                FieldType::Fixed(size) => {
                    let small = [0, 1, 2, 5, -1, -2, 1000, 10_000][self.rng.usize(..8)];
                    let number = if self.rng.u8(..10) == 0 { self.rng.i64(..) } else { small };
                    self.out.extend(&(i128::from(number)).to_be_bytes()[16 - size..]);
                }
            }
        }

        fn length(&mut self, length: Option<usize>, wide: bool) {
            let length = length.map_or(-1, |l| l as i32);
            if self.flexible {
                put_varint(&mut self.out, (length + 1) as usize);
            } else if wide {
                self.out.extend(length.to_be_bytes());
            } else {
                self.out.extend((length as i16).to_be_bytes());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::BytesMut;
    use kafka_protocol::messages::{ApiKey, FetchRequest, MetadataRequest, fetch_request::*};
    use kafka_protocol::protocol::{Decodable, Encodable};

    #[test]
    fn the_codec_knows_each_version_of_the_schemas() {
        for schema in SCHEMAS.iter() {
            let key = ApiKey::try_from(schema.key).unwrap();
            let codec = key.valid_versions();
            for version in schema.versions.0..=schema.versions.1 {
                assert!((codec.min..=codec.max).contains(&version), "{key:?} {version}");
                let flexible = key.request_header_version(version) >= 2;
                assert_eq!(schema.is_flexible(version), flexible, "{key:?} {version}");
            }
        }
        assert_eq!(SCHEMAS.len(), 53);
    }

    #[test]
    fn an_array_with_missing_elements_is_malformed() {
        // Metadata version 1 announces 2^31 − 1 topics but contains only four more bytes.
        let body = [0x7f, 0xff, 0xff, 0xff, 0, 1, b'a', 0];
        assert!(schema(3).unwrap().check(&body, 1).is_err());
        // Metadata version 9 announces a similar number as a varint.
        let body = [0xff, 0xff, 0xff, 0xff, 0x0f, 2, b'a', 0];
        assert!(schema(3).unwrap().check(&body, 9).is_err());
    }

    #[test]
    fn strings_are_limited_to_32767_bytes() {
        // FindCoordinator version 3: a key as a compact string, its type, and no tagged fields.
        let request = |length: usize| {
            let mut body =
                vec![(length + 1) as u8 | 0x80, ((length + 1) >> 7) as u8 | 0x80, ((length + 1) >> 14) as u8];
            body.extend(vec![b'k'; length]);
            body.extend([0, 0]);
            schema(10).unwrap().check(&body, 3)
        };
        assert_eq!(request(32_767), Ok(()));
        assert_eq!(request(32_768), Err(Malformed("a text that is too long")));
    }

    #[test]
    fn truncated_requests_are_malformed() {
        for version in 4..=18 {
            let partition = FetchPartition::default().with_partition(3).with_fetch_offset(9);
            let topic = FetchTopic::default().with_partitions(vec![partition.clone(), partition]);
            let request = FetchRequest::default().with_topics(vec![topic.clone(), topic]);
            let mut bytes = BytesMut::new();
            request.encode_for_test(&mut bytes, version);
            let schema = schema(1).unwrap();
            assert_eq!(schema.check(&bytes, version), Ok(()), "version {version}");
            for cut in 0..bytes.len() {
                assert!(schema.check(&bytes[..cut], version).is_err(), "version {version} cut to {cut}");
            }
            FetchRequest::decode(&mut bytes.freeze(), version).unwrap();
        }
        let mut none = BytesMut::new();
        MetadataRequest::default().with_topics(None).encode_for_test(&mut none, 9);
        assert_eq!(schema(3).unwrap().check(&none, 9), Ok(()));
    }

    trait EncodeForTest {
        fn encode_for_test(&self, bytes: &mut BytesMut, version: i16);
    }
    impl<T: Encodable> EncodeForTest for T {
        fn encode_for_test(&self, bytes: &mut BytesMut, version: i16) {
            self.encode(bytes, version).unwrap();
        }
    }
}
