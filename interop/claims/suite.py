"""Sends claims to `dibs serve` with an ordinary Kafka client (librdkafka) and over HTTP.

Without an argument, the log is in the server's data directory. With `host:port`, it is in this Kafka cluster.
"""
import json
import os
import signal
import struct
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

sys.path.insert(0, os.path.join(os.path.dirname(__file__), ".."))
from checks import check, end

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic

DIBS = os.environ["DIBS"]
CLUSTER = sys.argv[1] if len(sys.argv) > 1 else None
folder = tempfile.TemporaryDirectory()
os.environ["DIBS_SECRET"] = "ab" * 32


class Server:
    def __init__(self, data=folder.name):
        args = [DIBS, "serve", "--data", data, "--listen", "127.0.0.1:0", "--partitions", "1"]
        args += ["--log", f"kafka://{CLUSTER}"] if CLUSTER else ["--kafka-listen", "127.0.0.1:0"]
        self.process = subprocess.Popen(args, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        self.url = self.process.stdout.readline().split()[-1]
        self.kafka = CLUSTER or self.process.stdout.readline().split()[-1].removeprefix("kafka://")

    def stop(self, how=signal.SIGTERM):
        self.process.send_signal(how)
        return self.process.wait(30)

    def call(self, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        try:
            with urllib.request.urlopen(urllib.request.Request(self.url + path, data), timeout=10) as answer:
                return answer.status, json.load(answer)
        except urllib.error.HTTPError as e:
            return e.code, json.load(e)

    def create(self, id, stock, **more):
        status, shown = self.call("/v1/campaigns", {"id": id, "stock": stock, **more})
        assert status == 201, (status, shown)

    def issued(self, id, count):
        """Waits until the ledger has exactly `count` coupons."""
        return until(lambda: self.call(f"/v1/campaigns/{id}")[1]["issued"] == count, f"{count} coupons of {id}")

    def winner(self, id, user):
        status, shown = self.call(f"/v1/campaigns/{id}/claims/{user}")
        return shown.get("rank") if status == 200 else None


def until(look, what, seconds=20):
    deadline = time.time() + seconds
    while not look():
        assert time.time() < deadline, f"not within {seconds} s: {what}"
        time.sleep(0.02)


def create_topic(name):
    """Creates a topic with one partition, so that its records have one order."""
    admin = AdminClient({"bootstrap.servers": server.kafka})
    admin.create_topics([NewTopic(name, 1, 1)])[name].result(10)


def produce(topic, records, **config):
    """Sends records in order with one producer. Returns delivery errors."""
    p = Producer({"bootstrap.servers": server.kafka, "enable.idempotence": True, "linger.ms": 5,
                  **{k.replace("_", "."): v for k, v in config.items()}})
    errors = []
    for key, value in records:
        p.produce(topic, value, key, on_delivery=lambda e, m: errors.append(e) if e else None)
        p.poll(0)
    assert p.flush(20) == 0
    return errors


def read(topic, count):
    c = Consumer({"bootstrap.servers": server.kafka, "group.id": "letters", "enable.auto.commit": False})
    c.assign([TopicPartition(topic, 0, 0)])
    found, deadline = [], time.time() + 20
    while len(found) < count and time.time() < deadline:
        m = c.poll(0.2)
        if m is not None and not m.error():
            found.append(m)
    c.close()
    assert len(found) == count, f"{len(found)} of {count} in {topic}"
    return found


def claim(user, **more):
    return json.dumps({"type": "claim", "user": user, **more})


server = Server()


@check
def kafka_claims_win_in_offset_order():
    server.create("plain", 5)
    assert not produce("dibs.claims", [("plain", claim(f"u-{i}")) for i in range(20)])
    server.issued("plain", 5)
    assert [server.winner("plain", f"u-{i}") for i in range(5)] == [1, 2, 3, 4, 5]
    assert server.winner("plain", "u-5") is None
    assert server.call("/v1/campaigns/plain")[1]["state"] == "sold_out"


@check
def claims_may_be_compressed():
    for codec in ["gzip", "snappy", "lz4", "zstd"]:
        server.create(codec, 50)
        assert not produce("dibs.claims", [(codec, claim(f"u-{i}")) for i in range(50)], compression_type=codec)
        server.issued(codec, 50)


@check
def kafka_and_http_claims_share_one_stock():
    server.create("both", 3)
    status, won = server.call("/v1/campaigns/both/claims", {"user": "http"})
    assert (status, won["rank"]) == (201, 1)
    assert not produce("dibs.claims", [("both", claim(u)) for u in ["http", "k-1", "k-2", "k-3"]])
    server.issued("both", 3)
    assert server.call("/v1/campaigns/both/claims", {"user": "late"})[0] == 409
    status, again = server.call("/v1/campaigns/both/claims", {"user": "k-2"})
    assert (status, again["rank"]) == (200, 3)


@check
def invalid_claims_go_to_the_dead_letter_topic():
    wrong = [("plain", "{"), ("nobody", claim("u")), (None, claim("u")), ("plain", None)]
    assert not produce("dibs.claims", wrong)
    letters = read("dibs.claims-dlt", 4)
    headers = [dict(m.headers()) for m in letters]
    assert [h["kafka_dlt-exception-fqcn"] for h in headers] == [
        b"dibs.Malformed", b"dibs.UnknownCampaign", b"dibs.Malformed", b"dibs.Malformed"], headers
    assert letters[0].value() == b"{" and letters[0].key() == b"plain"
    assert headers[0]["kafka_dlt-original-topic"] == b"dibs.claims"
    assert struct.unpack(">i", headers[0]["kafka_dlt-original-partition"]) == (0,)
    offsets = [struct.unpack(">q", h["kafka_dlt-original-offset"])[0] for h in headers]
    assert offsets == list(range(offsets[0], offsets[0] + 4)), offsets


@check
def intake_topics_accept_user_ids_as_longs():
    create_topic("coupon_create")
    server.create("longs", 10, intake_topic="coupon_create", intake_format="long")
    assert not produce("coupon_create", [(None, struct.pack(">q", i)) for i in range(100, 130)])
    server.issued("longs", 10)
    assert [server.winner("longs", i) for i in range(100, 110)] == list(range(1, 11))
    assert not produce("coupon_create", [(None, "no long")])
    letter = read("coupon_create-dlt", 1)[0]
    assert dict(letter.headers())["kafka_dlt-exception-fqcn"] == b"dibs.MalformedUser"


@check
def a_new_campaign_ignores_the_users_of_the_last_one():
    create_topic("weekly")
    assert not produce("weekly", [(None, '{"userId":1,"at":1}'), (None, "2")])
    server.create("this-week", 10, intake_topic="weekly")
    server.create("every-week", 10, intake_topic="weekly", intake_from_start=True)
    assert not produce("weekly", [(None, '{"userId":3,"at":2}'), (None, '{"userId":3,"at":3}'), (None, "4")])
    server.issued("every-week", 4)
    server.issued("this-week", 2)
    assert [server.winner("this-week", i) for i in (3, 4)] == [1, 2]
    assert [server.winner("every-week", i) for i in (1, 2, 3, 4)] == [1, 2, 3, 4]


def clients_cannot_change_the_topics_of_dibs():
    admin = AdminClient({"bootstrap.servers": server.kafka})

    def refused(future):
        try:
            future.result(10)
        except KafkaException as e:
            return e.args[0].code()
        return None

    assert refused(admin.delete_topics(["dibs.claims"])["dibs.claims"]) == KafkaError.POLICY_VIOLATION
    grown = admin.create_partitions([NewPartitions("dibs.claims", 4)])["dibs.claims"]
    assert refused(grown) == KafkaError.POLICY_VIOLATION
    cut = admin.delete_records([TopicPartition("dibs.claims", 0, 5)])
    assert refused(list(cut.values())[0]) == KafkaError.POLICY_VIOLATION
    assert [e.code() for e in produce("dibs.codes", [("c", "CODE")])] == [KafkaError.TOPIC_AUTHORIZATION_FAILED]


def each_node_knows_the_presses_of_all():
    server.create("nodes", 1)
    with tempfile.TemporaryDirectory() as data:
        nodes = [server, Server(data)]
        answers = [node.call("/v1/campaigns/nodes/claims", {"user": f"u-{i}"})[1] for i, node in enumerate(nodes)]
        assert [answer["verdict"] for answer in answers] == ["won", "sold_out"], answers
        for node in nodes:
            for user, verdict in (("u-0", "won"), ("u-1", "sold_out")):
                path = f"/v1/campaigns/nodes/presses?user={user}"
                until(lambda: [press["verdict"] for press in node.call(path)[1]["presses"]] == [verdict], path)
        assert nodes[1].stop() == 0


# In a cluster, access control lists protect the topics.
check(each_node_knows_the_presses_of_all if CLUSTER else clients_cannot_change_the_topics_of_dibs)


@check
def a_kill_neither_loses_nor_duplicates_claims():
    global server
    create_topic("presses")
    server.create("killed", 1000, intake_topic="presses", intake_format="string")
    assert not produce("presses", [(None, f"u-{i}") for i in range(300)])
    until(lambda: server.call("/v1/campaigns/killed")[1]["won"] > 0, "the first win")
    server.stop(signal.SIGKILL)
    server = Server()
    assert not produce("presses", [(None, f"u-{i}") for i in range(200, 500)])
    server.issued("killed", 500)
    ranks = [server.winner("killed", f"u-{i}") for i in range(500)]
    assert ranks == list(range(1, 501)), ranks


@check
def the_audit_succeeds_at_the_end():
    assert server.stop() == 0
    ledger = ["--ledger", os.environ["DIBS_LEDGER"]] if CLUSTER else []
    command = [DIBS, "audit", "--data", folder.name, "--json", *ledger]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


end()
