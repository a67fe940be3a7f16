//! Minimal HTTP/1.1 client: one connection, JSON bodies, pipelining and chunks.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

use serde_json::Value;

/// Time limit for a response. Longer than the pause of `xtask stall`.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
const AUDIT_TIMEOUT: Duration = Duration::from_secs(600);

/// A keep-alive connection.
pub(crate) struct Connection {
    stream: BufReader<TcpStream>,
}

pub(crate) struct Reply {
    pub(crate) status: u16,
    /// Whether the response has a `Retry-After` header.
    pub(crate) retry_after: bool,
    pub(crate) body: Value,
}

/// The status and the headers of a response.
pub(crate) struct Head {
    pub(crate) status: u16,
    retry_after: bool,
    /// `None` if the body comes in chunks.
    length: Option<usize>,
}

/// Returns the bytes of a request, for [`Connection::send`].
pub(crate) fn request(method: &str, path: &str, content_type: &str, body: &str) -> String {
    format!(
        "{method} {path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: {content_type}\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

impl Connection {
    pub(crate) fn open(address: SocketAddr) -> io::Result<Connection> {
        let stream = TcpStream::connect_timeout(&address, Duration::from_secs(5))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        stream.set_write_timeout(Some(RESPONSE_TIMEOUT))?;
        Ok(Connection { stream: BufReader::new(stream) })
    }

    /// Lets the server audit itself. That takes longer than other requests, and longer still on a busy
    /// machine.
    pub(crate) fn audit(&mut self) -> io::Result<Reply> {
        self.stream.get_ref().set_read_timeout(Some(AUDIT_TIMEOUT))?;
        let reply = self.call("POST", "/v1/audit", "", None)?;
        self.stream.get_ref().set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        Ok(reply)
    }

    /// Sends a request and waits for the response. An empty `key` sends no `Idempotency-Key`.
    ///
    /// After an error the outcome is unknown and the connection cannot be used.
    pub(crate) fn call(
        &mut self,
        method: &str,
        path: &str,
        key: &str,
        body: Option<&Value>,
    ) -> io::Result<Reply> {
        let body = body.map(Value::to_string).unwrap_or_default();
        let key = if key.is_empty() { String::new() } else { format!("idempotency-key: {key}\r\n") };
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n{key}content-length: \
             {}\r\n\r\n{body}",
            body.len()
        );
        self.stream.get_mut().write_all(request.as_bytes())?;
        let (status, retry_after, body) = self.read_response()?;
        Ok(Reply { status, retry_after, body: serde_json::from_slice(&body).unwrap_or(Value::Null) })
    }

    /// Returns the body of a GET request as text.
    pub(crate) fn text(&mut self, path: &str) -> io::Result<String> {
        self.stream
            .get_mut()
            .write_all(format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n").as_bytes())?;
        let (_, _, body) = self.read_response()?;
        String::from_utf8(body).map_err(|_| io::ErrorKind::InvalidData.into())
    }

    fn read_line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        if self.stream.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(line.trim_end().to_ascii_lowercase())
    }

    /// Returns status, whether there is a `Retry-After` header, and body.
    fn read_response(&mut self) -> io::Result<(u16, bool, Vec<u8>)> {
        let head = self.read_head()?;
        Ok((head.status, head.retry_after, self.read_body(&head)?))
    }

    /// Sends one or more requests, and does not wait for their responses.
    pub(crate) fn send(&mut self, requests: &str) -> io::Result<()> {
        self.stream.get_mut().write_all(requests.as_bytes())
    }

    /// Gives all later responses as much time as an audit.
    pub(crate) fn wait_longer(&mut self) -> io::Result<()> {
        self.stream.get_ref().set_read_timeout(Some(AUDIT_TIMEOUT))
    }

    pub(crate) fn read_head(&mut self) -> io::Result<Head> {
        let status = self.read_line()?.split(' ').nth(1).and_then(|s| s.parse().ok()).ok_or_else(invalid)?;
        let mut head = Head { status, retry_after: false, length: Some(0) };
        loop {
            let line = self.read_line()?;
            match line.split_once(':') {
                None if line.is_empty() => return Ok(head),
                Some(("content-length", value)) => {
                    head.length = Some(value.trim().parse().map_err(|_| invalid())?)
                }
                Some(("transfer-encoding", _)) => head.length = None,
                Some(("retry-after", _)) => head.retry_after = true,
                _ => {}
            }
        }
    }

    pub(crate) fn read_body(&mut self, head: &Head) -> io::Result<Vec<u8>> {
        if let Some(length) = head.length {
            return self.read_bytes(length);
        }
        let mut body = Vec::new();
        while let Some(chunk) = self.read_chunk()? {
            body.extend(chunk);
        }
        Ok(body)
    }

    /// Reads the body of an event stream up to its next event with data, and returns that part.
    pub(crate) fn read_event(&mut self) -> io::Result<String> {
        let mut event = String::new();
        while !(event.contains("data:") && event.ends_with("\n\n")) {
            event += &String::from_utf8_lossy(&self.read_chunk()?.ok_or(io::ErrorKind::UnexpectedEof)?);
        }
        Ok(event)
    }

    /// Returns `None` at the end of the body.
    fn read_chunk(&mut self) -> io::Result<Option<Vec<u8>>> {
        let length = usize::from_str_radix(&self.read_line()?, 16).map_err(|_| invalid())?;
        let chunk = self.read_bytes(length)?;
        self.read_line()?;
        Ok((length > 0).then_some(chunk))
    }

    fn read_bytes(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.stream.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}

fn invalid() -> io::Error {
    io::ErrorKind::InvalidData.into()
}
