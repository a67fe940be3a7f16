//! The wire format: frames, headers and the encoding of messages.

mod primitives;
mod reply;
mod schema;

use bytes::{Buf, Bytes, BytesMut};

pub(crate) use primitives::{
    Reader, put_bytes, put_compact, put_compact_nullable, put_nullable, put_text, put_varint, varint,
};
pub(crate) use reply::{Reply, Response};
#[cfg(test)]
pub(crate) use schema::samples;
pub(crate) use schema::{Malformed, Versions, schema};

/// Maximum buffer space that is reserved for bytes that have not arrived yet.
const READ_AHEAD: usize = 256 << 10;

/// The header of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RequestHeader {
    pub(crate) key: i16,
    pub(crate) version: i16,
    pub(crate) correlation: i32,
    pub(crate) client_id: Option<String>,
}

/// Removes the first frame from the buffer and returns its content. If the frame is incomplete, reserves
/// buffer space for more bytes and returns `None`.
pub(crate) fn next_frame(buffer: &mut BytesMut, max: usize) -> Result<Option<Bytes>, Malformed> {
    let Some(prefix) = buffer.get(..4) else {
        buffer.reserve(4096);
        return Ok(None);
    };
    let length = i32::from_be_bytes([prefix[0], prefix[1], prefix[2], prefix[3]]);
    let length = usize::try_from(length).map_err(|_| Malformed("negative frame length"))?;
    if length > max {
        return Err(Malformed("the frame is larger than socket.request.max.bytes"));
    }
    let missing = (length + 4).saturating_sub(buffer.len());
    if missing > 0 {
        // Do not reserve the announced length at once. A client could announce a large frame and never send
        // it.
        buffer.reserve(missing.min(READ_AHEAD.max(buffer.len())));
        return Ok(None);
    }
    buffer.advance(4);
    Ok(Some(buffer.split_to(length).freeze()))
}

impl RequestHeader {
    /// Reads the first eight bytes. They have the same format in all header versions.
    pub(crate) fn read_start(frame: &mut Bytes) -> Result<RequestHeader, Malformed> {
        if frame.len() < 8 {
            return Err(Malformed("the frame is shorter than a request header"));
        }
        Ok(RequestHeader {
            key: frame.get_i16(),
            version: frame.get_i16(),
            correlation: frame.get_i32(),
            client_id: None,
        })
    }

    /// Reads the rest of a request header, which is the client id. In "flexible" versions of a request,
    /// optional tagged fields follow, which are skipped.
    pub(crate) fn read_rest(&mut self, frame: &mut Bytes, flexible: bool) -> Result<(), Malformed> {
        let incomplete = Malformed("the header is incomplete");
        if frame.len() < 2 {
            // A version 0 header ends here. So does the header of ApiVersions requests from some old clients.
            return if frame.is_empty() && !flexible { Ok(()) } else { Err(incomplete) };
        }

        // A negative length stands for null.
        if let Ok(length) = usize::try_from(frame.get_i16()) {
            if frame.len() < length {
                return Err(incomplete);
            }
            let text = String::from_utf8(frame.split_to(length).to_vec());
            self.client_id = Some(text.map_err(|_| Malformed("the client id is not UTF-8"))?);
        }

        if flexible {
            let count = take_varint(frame)?;
            for _ in 0..count {
                let _tag = take_varint(frame)?;
                let size = take_varint(frame)? as usize;
                if frame.len() < size {
                    return Err(incomplete);
                }
                frame.advance(size);
            }
        }
        Ok(())
    }
}

fn take_varint(frame: &mut Bytes) -> Result<u32, Malformed> {
    let (value, size) = varint(frame).ok_or(Malformed("invalid varint"))?;
    frame.advance(size);
    Ok(value)
}

#[cfg(test)]
mod tests {
    use bytes::BufMut;

    use super::*;

    #[test]
    fn a_frame_can_arrive_in_pieces() {
        let mut buffer = BytesMut::new();
        for byte in [0, 0, 0, 2, 7] {
            assert_eq!(next_frame(&mut buffer, 100), Ok(None));
            buffer.put_u8(byte);
        }
        buffer.put_slice(&[8, 0]);
        assert_eq!(next_frame(&mut buffer, 100), Ok(Some(Bytes::from_static(&[7, 8]))));
        assert_eq!(&buffer[..], [0]);
    }

    #[test]
    fn an_announced_frame_reserves_little_memory() {
        let mut buffer = BytesMut::from(&[0x06, 0, 0, 0][..]);
        assert_eq!(next_frame(&mut buffer, 1 << 30), Ok(None));
        assert!(buffer.capacity() < 1 << 20);
        assert!(next_frame(&mut buffer, 1 << 20).is_err());
        let mut buffer = BytesMut::from(&[0xff, 0, 0, 0][..]);
        assert!(next_frame(&mut buffer, 1 << 20).is_err());
    }
}
