//! Sends claims with wrk, and reads its results.

use std::{fs, net::SocketAddr, path::Path, process::Command, time::Duration};

use anyhow::{Context, bail, ensure};

/// Load of one run.
pub(super) struct Wrk<'a> {
    /// Servers that share the connections.
    pub(super) servers: &'a [SocketAddr],
    /// Lua code that returns campaign and user of request `n`, and perhaps more header lines and more fields
    /// of the body. `u` is a unique number.
    pub(super) choose: &'a str,
    pub(super) threads: usize,
    /// Number of connections, each with one request at a time.
    pub(super) connections: u32,
    pub(super) seconds: u32,
}

pub(super) struct Measured {
    pub(super) requests: f64,
    /// Number of responses with a status of 400 or more.
    pub(super) errors: f64,
    /// Requests per second.
    pub(super) rate: f64,
    pub(super) p50: Duration,
    pub(super) p99: Duration,
}

pub(super) fn ensure_installed() -> anyhow::Result<()> {
    ensure!(Command::new("wrk").arg("-v").output().is_ok(), "wrk is not installed: apt-get install wrk");
    Ok(())
}

impl Wrk<'_> {
    /// Runs the load. `run` must be another number each time, because it makes the user names unique.
    pub(super) fn run(&self, folder: &Path, run: usize) -> anyhow::Result<Measured> {
        let script = folder.join(format!("load-{run}.lua"));
        fs::write(&script, self.lua(run))?;
        let (threads, connections) = (self.threads.to_string(), self.connections.to_string());
        let wrk = Command::new("wrk")
            .args(["--latency", "-t", &threads, "-c", &connections, "-d", &self.seconds.to_string(), "-s"])
            .arg(script)
            .arg(format!("http://{}/", self.servers[0]))
            .output()
            .context("cannot run wrk")?;
        let text = String::from_utf8_lossy(&wrk.stdout);
        ensure!(wrk.status.success(), "wrk failed: {text}{}", String::from_utf8_lossy(&wrk.stderr));
        if let Some(errors) = text.lines().find(|l| l.contains("Socket errors")) {
            bail!("wrk counted errors: {errors}");
        }
        let word = |label: &str, at: usize| {
            let line =
                text.lines().find(|l| l.contains(label)).with_context(|| format!("no {label} in {text}"))?;
            line.split_whitespace().nth(at).with_context(|| format!("{line:?} is too short"))
        };
        let errors = text.lines().find_map(|l| l.trim().strip_prefix("Non-2xx or 3xx responses: "));
        Ok(Measured {
            errors: errors.map_or(Ok(0.0), str::parse)?,
            requests: word("requests in", 0)?.parse()?,
            rate: word("Requests/sec:", 1)?.parse()?,
            p50: duration(word(" 50%", 1)?)?,
            p99: duration(word(" 99%", 1)?)?,
        })
    }

    /// Returns the script that generates requests. All user names have the same length.
    fn lua(&self, run: usize) -> String {
        let choose = self.choose;
        let server = |a: &SocketAddr| format!("{{'{}', '{}'}}", a.ip(), a.port());
        let servers: Vec<String> = self.servers.iter().map(server).collect();
        let servers = servers.join(", ");
        format!(
            r#"
local servers = {{{servers}}}
local threads = 0
function setup(thread)
  local server = servers[threads % #servers + 1]
  thread.addr = wrk.lookup(server[1], server[2])[1]
  thread:set("tid", threads)
  threads = threads + 1
end
local n = 0
local function choose(u) {choose} end
function request()
  n = n + 1
  local campaign, user, headers, fields = choose(({run} * 16 + tid) * 1e9 + n)
  fields = fields or ""
  return string.format("POST /v1/campaigns/%s/claims HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: %d\r\n\r\n" ..
    "{{\"user\":\"u%016.0f\"%s}}", campaign, headers or "", 28 + #fields, user, fields)
end
"#
        )
    }
}

/// Parses a duration as printed by wrk, such as `512.00us`, `1.20ms` or `1.05s`.
fn duration(text: &str) -> anyhow::Result<Duration> {
    let split = text.find(|c: char| c.is_ascii_alphabetic()).context("a latency without a unit")?;
    let value: f64 = text[..split].parse()?;
    let unit = match &text[split..] {
        "us" => 1e-6,
        "ms" => 1e-3,
        "s" => 1.0,
        other => bail!("latency in {other:?}"),
    };
    Ok(Duration::from_secs_f64(value * unit))
}
