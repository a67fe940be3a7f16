//! An HTTP server that Dibs calls: a collector, a webhook, another Dibs or a proxy.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::TcpListener,
    sync::{Arc, Mutex},
    thread,
};

use rustls::{
    RootCertStore, ServerConfig, ServerConnection, StreamOwned,
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::WebPkiClientVerifier,
};

/// A beacon with the private key 7 and the times of drand.
pub(crate) const OWN_BEACON: &str = "8d0273f6bf31ed37c3b8d68083ec3d8e20b5f2cc170fa24b9b5be35b34ed013f9a921f1cad1644d4bdb14674247234c8\
    049cd1dbb2d2c3581e54c088135fef36505a6823d61b859437bfc79b617030dc8b40e32bad1fa85b9c0f368af6d38d3c:1692803367:3";
pub(crate) const OWN_ROUND: &str = r#"{"round":1000,"signature":"859cf0a84501e2ce525f9aa16336916fa3d48e2223d6388ab5fbf5252c68b4e3992fdf22a8f1f7f566df61f38c2949ae"}"#;

/// Returns the path of `ca.pem`, or of `localhost.pem` and `localhost.key.pem`, which this authority has
/// issued.
pub(crate) fn certificate(name: &str) -> String {
    format!("{}/../engine/cluster/testdata/{name}", env!("CARGO_MANIFEST_DIR"))
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Tls {
    Off,
    On,
    /// Also requires a client certificate.
    Mutual,
}

#[derive(Clone)]
pub(crate) struct Request {
    /// The first line and the headers.
    pub(crate) head: String,
    /// Without compression.
    pub(crate) body: Vec<u8>,
    pub(crate) is_accepted: bool,
}

/// A status with further headers, and a body.
type Answer = (&'static str, &'static str);

pub(crate) struct Endpoint {
    pub(crate) url: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Endpoint {
    /// Gives these answers to the first requests, and accepts all later ones.
    pub(crate) fn start(tls: Tls, answers: &[Answer]) -> Endpoint {
        Endpoint::start_with(tls, |_| answers.to_vec())
    }

    /// Like [`Endpoint::start`], for answers that contain the endpoint's URL.
    pub(crate) fn start_with(tls: Tls, answers: impl FnOnce(&str) -> Vec<Answer>) -> Endpoint {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let start = if tls == Tls::Off { "http://127.0.0.1" } else { "https://localhost" };
        let url = format!("{start}:{}", listener.local_addr().unwrap().port());
        let endpoint = Endpoint { url, requests: Arc::default() };
        let (requests, answers) = (endpoint.requests.clone(), Arc::<[Answer]>::from(answers(&endpoint.url)));
        thread::spawn(move || {
            for stream in listener.incoming() {
                let (stream, requests, answers) = (stream.unwrap(), requests.clone(), answers.clone());
                // A client may hang up at any time.
                thread::spawn(move || match tls {
                    Tls::Off => answer(stream, &answers, &requests),
                    _ => answer(StreamOwned::new(accept_tls(tls), stream), &answers, &requests),
                });
            }
        });
        endpoint
    }

    pub(crate) fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }
}

fn accept_tls(tls: Tls) -> ServerConnection {
    let read = |name| CertificateDer::from_pem_file(certificate(name)).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(read("ca.pem")).unwrap();
    let verifier = match tls {
        Tls::Mutual => WebPkiClientVerifier::builder_with_provider(roots.into(), provider()).build().unwrap(),
        _ => WebPkiClientVerifier::no_client_auth(),
    };
    let key = PrivateKeyDer::from_pem_file(certificate("localhost.key.pem")).unwrap();
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(verifier);
    ServerConnection::new(config.with_single_cert(vec![read("localhost.pem")], key).unwrap().into()).unwrap()
}

/// Answers the requests of a connection. After `CONNECT`, it also plays the server behind the proxy.
fn answer(stream: impl Read + Write, answers: &[Answer], requests: &Mutex<Vec<Request>>) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head)? == 0 {
                return Ok(());
            }
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
        stream.read_exact(&mut body)?;
        if head.contains("content-encoding: gzip") {
            body = io::read_to_string(flate2::read::GzDecoder::new(&body[..]))?.into_bytes();
        }
        let mut requests = requests.lock().unwrap();
        let (status, text) = answers.get(requests.len()).copied().unwrap_or(("200 OK", ""));
        requests.push(Request { head, body, is_accepted: status.starts_with('2') });
        drop(requests);
        let response = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{text}", text.len());
        stream.get_mut().write_all(response.as_bytes())?;
        stream.get_mut().flush()?;
    }
}

#[expect(deprecated, reason = "Cargo.toml says why rustls uses ring")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    ring::default_provider().into()
}
