"""The variables that no `--help` shows."""

import re
from pathlib import Path

from recorder import GenerationError

OTHER_VARIABLES = {
    "RUST_LOG": "Selects log messages by level and module, such as `warn,dibs_ledger=debug`.",
    "NO_COLOR": "Turns colours off in log messages and tables.",
    "TERM": "With `dumb`, a load test does not redraw its progress line.",
    "https_proxy HTTPS_PROXY": "HTTP proxy for calls to `https://` addresses. The name in lower case wins.",
    "http_proxy HTTP_PROXY": "HTTP proxy for calls to `http://` addresses.",
    "all_proxy ALL_PROXY": "HTTP proxy for a scheme that has none of its own.",
    "no_proxy NO_PROXY": "Hosts and networks that Dibs calls directly. Loopback addresses never use a proxy.",
    "SSL_CERT_FILE SSL_CERT_DIR": "File and folder with trusted certificates. They replace those of the system.",
    "OTEL_EXPORTER_OTLP_ENDPOINT": "URL of the collector for traces. Without it, Dibs sends none.",
    "OTEL_EXPORTER_OTLP_PROTOCOL": "Protocol of the collector. Dibs supports only `http/json`.",
    "OTEL_EXPORTER_OTLP_COMPRESSION": "Compression of traces: `gzip` or `none`.",
    "OTEL_EXPORTER_OTLP_TIMEOUT": "Timeout of a call to the collector, in milliseconds. 0 means no limit.",
    "OTEL_EXPORTER_OTLP_HEADERS": "Headers for the collector, as `NAME=VALUE,NAME=VALUE`.",
    "OTEL_EXPORTER_OTLP_CERTIFICATE": "PEM file with more certificate authorities (CAs) for the collector.",
    "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE": "PEM file with the client certificate for the collector.",
    "OTEL_EXPORTER_OTLP_CLIENT_KEY": "PEM file with the private key of that certificate.",
    "OTEL_TRACES_EXPORTER": "`otlp` sends traces, and `none` turns them off.",
    "OTEL_SDK_DISABLED": "`true` turns traces off.",
    "OTEL_SERVICE_NAME": "Name of the service in traces.",
    "OTEL_RESOURCE_ATTRIBUTES": "Further attributes of the service, as `NAME=VALUE,NAME=VALUE`.",
}
TEST_VARIABLES = {"CASES", "UPDATE"}


def check_variables(root: Path) -> None:
    """Fails if the sources read a variable by a literal name that the table lacks."""
    known = TEST_VARIABLES | {name for names in OTHER_VARIABLES for name in names.split()}
    for file in root.glob("crates/**/src/**/*.rs"):
        if "tests" in file.relative_to(root).with_suffix("").parts:
            continue
        source = file.read_text(encoding="utf-8").partition("\nmod tests {")[0]
        names = re.findall(r'(?:env::var(?:_os)?\("|take\("(?=OTEL_))(\w+)"', source)
        if missing := sorted(set(names) - known):
            raise GenerationError(f"{file} reads {', '.join(missing)}. Add that to docs-tools/reference/variables.py.")
