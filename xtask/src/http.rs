//! Minimal HTTP/1.1 client: one connection, one request at a time, JSON bodies.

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

impl Connection {
    pub(crate) fn open(address: SocketAddr) -> io::Result<Connection> {
        let stream = TcpStream::connect_timeout(&address, Duration::from_secs(5))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        stream.set_write_timeout(Some(RESPONSE_TIMEOUT))?;
        Ok(Connection { stream: BufReader::new(stream) })
    }

    /// Lets the server audit itself. That takes longer than other requests, and longer still on a busy machine.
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
            "{method} {path} HTTP/1.1\r\nhost: dibs\r\ncontent-type: application/json\r\n{key}content-length: \
             {}\r\n\r\n{body}",
            body.len()
        );
        self.stream.get_mut().write_all(request.as_bytes())?;
        let (status, retry_after, body) = self.read_response()?;
        Ok(Reply { status, retry_after, body: serde_json::from_slice(&body).unwrap_or(Value::Null) })
    }

    /// Returns the body of a GET request as text.
    pub(crate) fn text(&mut self, path: &str) -> io::Result<String> {
        self.stream.get_mut().write_all(format!("GET {path} HTTP/1.1\r\nhost: dibs\r\n\r\n").as_bytes())?;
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
        let invalid = || io::Error::from(io::ErrorKind::InvalidData);
        let status = self.read_line()?.split(' ').nth(1).and_then(|s| s.parse().ok()).ok_or_else(invalid)?;
        let (mut length, mut retry_after) = (0, false);
        loop {
            let line = self.read_line()?;
            match line.split_once(':') {
                None if line.is_empty() => break,
                Some(("content-length", value)) => length = value.trim().parse().map_err(|_| invalid())?,
                Some(("retry-after", _)) => retry_after = true,
                _ => {}
            }
        }
        let mut body = vec![0; length];
        self.stream.read_exact(&mut body)?;
        Ok((status, retry_after, body))
    }
}
