//! A minimal HTTP client that can also send malformed requests.

use std::{
    io::{BufRead, BufReader, ErrorKind, Read, Write},
    net::TcpStream,
    time::Duration,
};

use serde_json::Value;

use super::server::wait_until;

/// Maximum time for any response, even on a busy machine. After that, the test fails.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) bytes: Vec<u8>,
}

impl Response {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(n, _)| n == name).map(|(_, v)| v.as_str())
    }

    /// The same response, but for its request id.
    pub(crate) fn without_request_id(mut self) -> Response {
        if let Some(id) =
            serde_json::from_slice::<Value>(&self.bytes).unwrap_or_default()["request_id"].as_str()
        {
            self.bytes = self.text().replace(id, "").into();
        }
        self
    }

    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.bytes).expect("a response is UTF-8")
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.bytes).unwrap_or_else(|e| panic!("{e}: {}", self.text()))
    }

    /// Checks the status and returns the body.
    #[track_caller]
    pub(crate) fn expect_status(&self, status: u16) -> Value {
        assert_eq!(self.status, status, "{}", self.text());
        self.json()
    }

    /// Checks the status and the problem type, and returns the body.
    #[track_caller]
    pub(crate) fn expect_problem(&self, status: u16, name: &str) -> Value {
        let body = self.expect_status(status);
        assert_eq!(body["type"], format!("urn:dibs:problem:{name}"), "{body}");
        body
    }
}

/// Opens a connection whose reads and writes end after [`TIMEOUT`].
pub(crate) fn connect(address: &str) -> TcpStream {
    let stream = TcpStream::connect_timeout(&address.parse().unwrap(), TIMEOUT).expect("the server listens");
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.set_write_timeout(Some(TIMEOUT)).unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

pub(crate) struct Connection<S = TcpStream>(BufReader<S>);

impl Connection {
    pub(crate) fn open(address: &str) -> Connection {
        Connection::over(connect(address))
    }

    /// Repeats a text slowly until the server answers or closes the connection.
    pub(crate) fn send_until_answered(&mut self, bytes: &str) {
        wait_until("the server answers or closes the connection", || {
            (self.has_response() || !self.try_send(bytes)).then_some(())
        });
    }

    /// Whether a response has arrived or the server has closed the connection.
    pub(crate) fn has_response(&self) -> bool {
        let stream = self.0.get_ref();
        stream.set_nonblocking(true).unwrap();
        let is_silent = stream.peek(&mut [0]).is_err_and(|e| e.kind() == ErrorKind::WouldBlock);
        stream.set_nonblocking(false).unwrap();
        !is_silent
    }
}

impl<S: Read + Write> Connection<S> {
    pub(crate) fn over(stream: S) -> Connection<S> {
        Connection(BufReader::new(stream))
    }

    /// Sends bytes unchanged. Ignores errors, because the server may answer and close the connection early.
    pub(crate) fn send(&mut self, bytes: impl AsRef<[u8]>) {
        let _ = self.try_send(bytes);
    }

    /// Sends bytes unchanged. Returns `false` if the server has closed the connection.
    pub(crate) fn try_send(&mut self, bytes: impl AsRef<[u8]>) -> bool {
        self.0.get_mut().write_all(bytes.as_ref()).is_ok()
    }

    pub(crate) fn request(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Response {
        let mut head =
            format!("{method} {path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n", body.len());
        for (name, value) in headers {
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        head.push_str("\r\n");
        self.send([head.as_bytes(), body].concat());
        self.read_response().unwrap_or_else(|| panic!("no response to {method} {path}"))
    }

    pub(crate) fn read_line(&mut self) -> Option<String> {
        let mut line = String::new();
        match self.0.read_line(&mut line) {
            Ok(n) if n > 0 => Some(line.trim_end_matches(['\r', '\n']).to_owned()),
            _ => None,
        }
    }

    /// Reads status and headers. `None` if the connection was closed.
    pub(crate) fn read_head(&mut self) -> Option<Response> {
        let status = self.read_line()?.split(' ').nth(1)?.parse().ok()?;
        let mut headers = Vec::new();
        loop {
            let line = self.read_line()?;
            let Some((name, value)) = line.split_once(':') else { break };
            headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
        }
        Some(Response { status, headers, bytes: Vec::new() })
    }

    pub(crate) fn read_response(&mut self) -> Option<Response> {
        let mut response = self.read_head()?;
        if let Some(length) = response.header("content-length") {
            response.bytes = vec![0; length.parse().unwrap()];
            self.0.read_exact(&mut response.bytes).ok()?;
        } else if response.header("transfer-encoding").is_some() {
            loop {
                let size = usize::from_str_radix(&self.read_line()?, 16).unwrap();
                let mut chunk = vec![0; size + 2];
                self.0.read_exact(&mut chunk).ok()?;
                if size == 0 {
                    break;
                }
                response.bytes.extend_from_slice(&chunk[..size]);
            }
        } else {
            let _ = self.0.read_to_end(&mut response.bytes);
        }
        Some(response)
    }

    /// Waits until the server closes the connection. Returns `false` if it sent anything before.
    pub(crate) fn closes_without_response(&mut self) -> bool {
        let mut rest = Vec::new();
        match self.0.read_to_end(&mut rest) {
            Ok(_) => rest.is_empty(),
            Err(e) => e.kind() == ErrorKind::ConnectionReset,
        }
    }
}
