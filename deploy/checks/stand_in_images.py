"""Makes stand-ins for the images of a registry, from the programs of this machine.

Each has the name, the user and the paths of the real image, as far as the files in deploy/ depend on them.
"""

import json
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path

from processes import CheckError, run

# Copies the program instead of compiling it.
CARGO = """#!/bin/sh
set -e
[ -f Cargo.lock ] && [ -d crates/dibs ] || exit 1
mkdir -p target/release
cp /prebuilt/dibs target/release/dibs
"""

POSTGRES = """#!/bin/sh
set -e
export PGDATA=/var/lib/postgresql/data
if [ ! -e $PGDATA/PG_VERSION ]; then
  initdb --username "$POSTGRES_USER" --pwfile "$POSTGRES_PASSWORD_FILE" --encoding UTF8 --no-locale --no-sync
  echo 'host all all all scram-sha-256' >>$PGDATA/pg_hba.conf
  echo "CREATE DATABASE $POSTGRES_USER" | postgres --single postgres
fi
exec postgres -c listen_addresses='*' -k /tmp
"""

# The optimising compiler costs a short run more processor time than it saves.
JAVA = "java -Xmx320m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp '/opt/kafka/libs/*'"

KAFKA = f"""#!/bin/sh
set -e
cat /mnt/shared/config/server.properties - >/tmp/server.properties <<END
node.id=$KAFKA_NODE_ID
listeners=$KAFKA_LISTENERS
advertised.listeners=$KAFKA_ADVERTISED_LISTENERS
END
{JAVA} kafka.tools.StorageTool format --ignore-formatted --cluster-id "$CLUSTER_ID" --config /tmp/server.properties
exec {JAVA} kafka.Kafka /tmp/server.properties
"""

KAFKA_TOPICS = f"""#!/bin/sh
exec {JAVA} org.apache.kafka.tools.TopicCommand "$@"
"""


def find_program(name: str) -> Path:
    path = shutil.which(name)
    if path is None:
        raise CheckError(f"{name} is not installed. `.ci/run containers` installs it.")
    return Path(path).resolve()


class Image:
    """The files of an image, until `save` gives them to Podman."""

    def __init__(self) -> None:
        self.root = Path(tempfile.mkdtemp())
        self.root.chmod(0o755)
        self.path = ["/usr/local/bin", "/usr/bin"]

        self.place("/tmp").mkdir()
        self.place("/tmp").chmod(0o1777)
        for name in ("bin", "lib", "lib64"):
            self.place(f"/usr/{name}").mkdir()
            self.place(f"/{name}").symlink_to(f"usr/{name}")

    def place(self, path: str | Path) -> Path:
        """Returns where a path of the image is on this machine, and creates its parent."""
        place = self.root / Path(path).relative_to("/")
        place.parent.mkdir(parents=True, exist_ok=True)
        return place

    def add_libraries(self, *programs: Path) -> None:
        listing = subprocess.run(["ldd", *programs], capture_output=True, text=True, check=False).stdout
        for library in set(re.findall(r"(/\S+) \(0x", listing)):
            shutil.copy(library, self.place(library))
        # It leads to libraries outside the default folders, such as those of a newer compiler.
        shutil.copy("/etc/ld.so.cache", self.place("/etc/ld.so.cache"))

    def add_programs(self, *names: str) -> None:
        for name in names:
            program = find_program(name)
            shutil.copy(program, self.place(f"/usr/bin/{name}"))
            self.add_libraries(program)

    def add_folder(self, source: Path, destination: str | Path, *left_out: str) -> None:
        def ignore(folder: str, names: list[str]) -> list[str]:
            # Debian's packages have links to packages that may not be installed.
            return [name for name in names if name in left_out or not Path(folder, name).exists()]

        shutil.copytree(source, self.place(destination), ignore=ignore, dirs_exist_ok=True)

    def add_script(self, path: str, text: str) -> None:
        self.place(path).write_text(text)
        self.place(path).chmod(0o755)

    def add_user(self, name: str, uid: int, data_folder: str | None = None) -> None:
        self.place("/etc/passwd").write_text(f"root:x:0:0::/:/bin/sh\n{name}:x:{uid}:{uid}::/tmp:/bin/sh\n")
        self.place("/etc/group").write_text(f"root:x:0:\n{name}:x:{uid}:\n")
        if data_folder:
            self.place(data_folder).mkdir(mode=0o700)
            shutil.chown(self.place(data_folder), uid, uid)

    def save(self, name: str, *instructions: str) -> None:
        """Imports the image with these instructions of a Dockerfile, and deletes its files."""
        archive = self.root.with_suffix(".tar")
        run("tar", "--create", "--numeric-owner", "--file", archive, "--directory", self.root, ".")
        changes = [f"--change={line}" for line in (f"ENV PATH={':'.join(self.path)}", *instructions)]
        run("podman", "import", "--quiet", *changes, archive, qualify(name))

        archive.unlink()
        shutil.rmtree(self.root)


def qualify(name: str) -> str:
    """Returns the full name of an image, as Docker understands it."""
    first, slash, _ = name.partition("/")
    if not slash:
        return f"docker.io/library/{name}"
    return name if "." in first else f"docker.io/{name}"


def command(*words: str) -> str:
    return f"CMD {json.dumps(words)}"


def make_rust(name: str, dibs: Path) -> None:
    image = Image()
    image.add_programs("sh", "cp", "install", "mkdir", "strip")
    image.add_script("/usr/bin/cargo", CARGO)
    shutil.copy(dibs, image.place("/prebuilt/dibs"))
    image.save(name)


def make_distroless(name: str) -> None:
    image = Image()
    # A program that needs another library must fail here too.
    for library in ("libc.so.6", "libm.so.6", "libgcc_s.so.1"):
        path = next(Path("/lib").glob(f"*-linux-gnu/{library}"))
        shutil.copy(path, image.place(path))
        image.add_libraries(path)
    image.add_user("nonroot", 65532)
    image.save(name, "USER 65532")


def make_haproxy(name: str) -> None:
    image = Image()
    image.add_programs("haproxy")
    image.add_user("haproxy", 99)
    start = command("haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg")
    image.save(name, "USER haproxy", "STOPSIGNAL SIGUSR1", start)


def make_postgres(name: str) -> None:
    home = max(Path("/usr/lib/postgresql").iterdir(), key=lambda folder: float(folder.name))
    image = Image()
    image.add_programs("sh")
    image.add_folder(home, home, "bitcode", "llvmjit.so")
    image.add_libraries(*(home / "bin" / program for program in ("postgres", "initdb", "pg_isready")))
    for folder in (Path("/usr/share/postgresql"), Path("/usr/share/zoneinfo")):
        image.add_folder(folder, folder, "man", "posix", "right")
    image.path.append(f"{home}/bin")

    image.add_user("postgres", 70, "/var/lib/postgresql/data")
    image.add_script("/start", POSTGRES)
    image.save(name, "USER postgres", "STOPSIGNAL SIGINT", command("/start"))


def make_kafka(name: str, jars: Path) -> None:
    home = find_program("java").parents[1]
    image = Image()
    image.add_programs("sh", "bash", "cat", "sleep")
    image.add_folder(home, home, "jmods", "docs", "man", "src.zip")
    image.add_libraries(home / "bin/java", home / "lib/server/libjvm.so", home / "lib/libzip.so")
    image.add_folder(jars, "/opt/kafka/libs")
    image.path.append(f"{home}/bin")

    image.add_user("appuser", 1000, "/var/lib/kafka/data")
    image.add_script("/start", KAFKA)
    image.add_script("/opt/kafka/bin/kafka-topics.sh", KAFKA_TOPICS)
    image.save(name, "USER appuser", command("/start"))


def make_prometheus(name: str) -> None:
    image = Image()
    image.add_programs("prometheus")
    image.add_user("nobody", 65534, "/prometheus")
    start = command("prometheus", "--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus")
    image.save(name, "USER nobody", start)


def make_grafana(name: str) -> None:
    """Debian has no Grafana. This container only waits."""
    image = Image()
    image.add_programs("sleep")
    image.save(name, "STOPSIGNAL SIGKILL", command("sleep", "infinity"))


def make_images(deploy: Path, dibs: Path, kafka_jars: Path) -> None:
    """Makes each image that the Dockerfile and the Compose files name."""
    build_base, runtime_base = re.findall(r"(?m)^FROM (\S+)", (deploy / "Dockerfile").read_text())
    make_rust(build_base, dibs)
    make_distroless(runtime_base)

    makers: dict[str, Callable[[str], None]] = {
        "apache/kafka": lambda name: make_kafka(name, kafka_jars),
        "grafana/grafana": make_grafana,
        "haproxy": make_haproxy,
        "postgres": make_postgres,
        "prom/prometheus": make_prometheus,
    }
    compose_files = "".join(file.read_text() for file in deploy.glob("compose*.yaml"))
    for name, repository in set(re.findall(r"image: ((\S+):\S+)", compose_files)):
        if repository not in makers:
            raise CheckError(f"{name} has no stand-in. Add one to {Path(__file__).name}.")
        makers[repository](name)
