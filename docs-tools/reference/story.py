"""The events of a café, which use every route. A new route needs a call of `record` here."""

import base64
import sqlite3
import tempfile
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import date
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from recorder import ADMIN_KEY, Example, Json, Server, run_dibs, serve

# The test clock only moves forward.
JULY = f"{date.today().year + 1}-07"
SUMMER = "/v1/campaigns/summer"
PIXEL = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="
SAGAS = """
[saga.fulfil]
reply.success = { field = "status", equals = "OK" }
step = [
    { name = "charge", command = "payments.commands", compensate = "payments.commands", timeout = "1h" },
    { name = "ship", command = "shipping.commands", compensate = "shipping.commands", timeout = "1h" },
]
"""
TABLE = 'table = "wallet"\nkey = ["code"]\ncheckout_in_shop = false\ncolumns = { code = "code", member = "user" }'


def prepare_event(server: Server) -> None:
    server.record("POST", "/v1/clock/advance", {"to": f"{JULY}-01T09:00:00Z"})
    definition = {"id": "summer", "title": "Summer coupons", "stock": 3, "opens_at": f"{JULY}-01T12:00:00Z"}
    server.record("POST", "/v1/campaigns", {**definition, "draft": True})
    server.record("POST", f"{SUMMER}/apply", {**definition, "draft": True, "valid_days": 14})
    server.record("POST", "/v1/apply", {**definition, "draft": True, "valid_days": 14})
    server.record("POST", f"{SUMMER}/change", {"closes_at": f"{JULY}-08T12:00:00Z"})
    picture = server.record("POST", "/v1/pictures", base64.b64decode(PIXEL))
    server.record("PUT", f"{SUMMER}/page", {"shop": "Café Bom", "benefit": "A free iced latte", "logo": picture["id"]})
    server.record("POST", f"{SUMMER}/publish")
    for part in ("page", "checks", "changes", "wall-pass"):
        server.record("GET", f"{SUMMER}/{part}")
    server.record("GET", "/v1/journal?campaign=summer&limit=2")
    server.prepare("/v1/campaigns", {"id": "sumer", "stock": 3, "draft": True})
    server.record("DELETE", "/v1/campaigns/sumer")


def run_event(server: Server) -> list[str]:
    """Returns the codes of the winners."""
    server.prepare("/v1/clock/advance", {"to": f"{JULY}-01T12:00:00Z"})
    wins = [server.record("POST", f"{SUMMER}/claims", {"user": "kim"}, key="press-1")]
    wins += [server.prepare(f"{SUMMER}/claims", {"user": user}) for user in ("lee", "park")]
    server.record("POST", f"{SUMMER}/claims", {"user": "choi"}, status=409)
    # A press is recorded after its answer.
    server.wait_for(f"{SUMMER}/results", lambda results: results["total"].get("pressed") == 4)
    server.record("POST", f"{SUMMER}/proof")
    server.record("GET", SUMMER)
    for part in ("status", "events", "claims/kim", "live", "opening", "presses?user=kim"):
        server.record("GET", f"{SUMMER}/{part}")
    for target in ("campaigns", "overview", "people?find=kim", "users/kim/coupons"):
        server.record("GET", f"/v1/{target}")
    return [win["code"] for win in wins]


def use_coupons(server: Server, codes: list[str]) -> None:
    repeated = {"campaign": "summer", "idempotency_key": "k-2", "claim": {"user": "kim"}}
    server.record("POST", "/v1/claims", {"claims": [repeated]})
    coupon = f"/v1/coupons/{codes[0]}"
    server.record("GET", coupon)
    server.record("POST", "/v1/symbols", {"text": codes[0]})
    server.record("POST", f"{coupon}/redeem", {"by": "till 7", "order": "A-1042"})
    for part in ("results", "quantities.xlsx?lang=en", "winners", "winners.xlsx?lang=en", "coupons?limit=2"):
        server.record("GET", f"{SUMMER}/{part}")
    server.record("POST", f"{coupon}/unredeem", {"by": "till 7", "order": "A-1042"})
    server.record("POST", f"/v1/coupons/{codes[2]}/cancel", {"cancel_reason": "abuse"})
    server.record("POST", f"{SUMMER}/restock", {"units": 100}, key="second-delivery")
    server.record("POST", f"{SUMMER}/reduce", {"units": 20}, key="damaged-box")
    server.record("POST", f"{SUMMER}/quantity", {"quantity": 1100})
    server.record("POST", f"{SUMMER}/grants", {"user": "choi", "grant_reason": "complaint"}, key="ticket-311")
    for action in ("pause", "resume", "redemptions/stop", "redemptions/resume", "close"):
        server.record("POST", f"{SUMMER}/{action}")
    server.record("POST", "/v1/audit")


def reserve_goods(server: Server) -> None:
    goods = "/v1/campaigns/goods"
    settings = {"choices": {"item": ["mug", "bag"]}, "limits": [{"per": ["item"], "max": 50}], "hold_seconds": 3600}
    server.prepare("/v1/campaigns", {"id": "goods", "title": "Mugs and bags", "stock": 100, **settings})
    for user in ("kim", "lee"):
        server.prepare(f"{goods}/claims", {"user": user, "choice": {"item": "mug"}})
    server.record("GET", f"{goods}/choices")
    server.record("POST", f"{goods}/availability", {"user": "kim", "choice": {"item": "bag"}})
    server.record("POST", f"{goods}/claims/kim/extend", {"hold_seconds": 5400})
    server.record("POST", f"{goods}/claims/kim/confirm", {"order": "A-1001"})
    server.record("POST", f"{goods}/claims/lee/cancel")
    for action in ("pause", "resume", "close"):
        server.record("POST", f"{goods}/parts/{action}", {"per": {"item": "bag"}})
    server.record("POST", f"{goods}/recall", {"recall_reason": "The price was wrong"})


def invite_to_cinema(server: Server) -> None:
    cinema = "/v1/campaigns/cinema"
    codes = "FILM-7Q2M\nFILM-9X4K\nFILM-3B8T\n"
    server.prepare("/v1/campaigns", {"id": "cinema", "stock": 2, "draft": True, "imported_codes": True})
    server.record("POST", "/v1/code-files", codes)
    server.record("POST", f"{cinema}/codes", codes)
    server.record("POST", f"{cinema}/codes/remove", "FILM-3B8T\n")
    server.record("GET", f"{cinema}/codes")
    server.send_until_served("PUT", f"{cinema}/page", {"url": f"http://{server.address}/e/cinema"})
    server.prepare(f"{cinema}/publish")
    server.record("POST", f"{cinema}/links", {"link_users": ["kim", "lee"]})
    server.record("POST", f"{cinema}/links/sheet?skip_lines=0", "member-1001\nmember-1002\n")
    server.record("POST", f"{cinema}/links/withdraw", {"link_users": ["lee"]})


def draw_seats(server: Server) -> None:
    tasting = "/v1/campaigns/tasting"
    opens_at = f"{JULY}-02T12:00:00Z"
    server.prepare("/v1/campaigns", {"id": "tasting", "stock": 2, "opens_at": opens_at, "draw_seconds": 3600})
    server.prepare("/v1/clock/advance", {"to": opens_at})
    for user in ("kim", "lee", "park"):
        server.prepare(f"{tasting}/claims", {"user": user})
    server.prepare("/v1/clock/advance", {"seconds": 7200})
    server.record("GET", f"{tasting}/draw/entries")
    server.record("POST", f"{tasting}/draw", {"seed": "lottery numbers 3 11 19 27 34 42"})
    for part in ("draw/entrants", "draw/entrants.xlsx?lang=en", "waitlist", "waitlist.xlsx?lang=en"):
        server.record("GET", f"{tasting}/{part}")


def operate(server: Server) -> None:
    server.record("POST", "/v1/api-keys", {"name": "till-7", "role": "till"})
    server.record("GET", "/v1/api-keys")
    server.record("DELETE", "/v1/api-keys/till-7")
    server.record("POST", "/v1/session", {"key": ADMIN_KEY})
    server.record("GET", "/v1/session")
    server.record("DELETE", "/v1/session")
    for target in ("healthz", "readyz", "metrics", "v1/clock", "v1/health", "v1/keys", "v1/ledger", "v1/openapi.json"):
        server.record("GET", f"/{target}")
    server.prepare("/v1/campaigns", {"id": "autumn", "stock": 10, "draft": True})
    server.record("POST", "/v1/campaigns/autumn/rehearsal", {"users": 50})


def repair_orders(server: Server, binary: Path) -> None:
    saga = server.record("POST", "/v1/sagas/fulfil", {"user": "kim", "item": "mug"}, key="order-1042")
    server.record("GET", "/v1/sagas?state=running")
    server.record("GET", f"/v1/sagas/{saga['id']}")
    server.record("POST", "/v1/sagas", {"action": "done", "id": saga["id"]})
    broker = ("--bootstrap-server", server.kafka_address)
    for topic in ("orders", "orders-dlt"):
        run_dibs(binary, "topic", "create", *broker, "--topic", topic, "--partitions", "1")
    cause = "kafka_dlt-exception-fqcn:java.net.SocketTimeoutException"
    letters = f'{cause}\tkim\t{{"order":1042}}\n{cause}\tlee\t{{"order":1043}}\n'
    parsing = ("--property", "parse.key=true", "--property", "parse.headers=true")
    run_dibs(binary, "produce", *broker, "--topic", "orders-dlt", *parsing, stdin=letters)
    server.record("GET", "/v1/dead-letters")
    server.record("GET", "/v1/dead-letters/orders?key=kim")
    server.record("POST", "/v1/dead-letters/orders/replay", {"key": "kim", "execute": True})
    server.record("POST", "/v1/dead-letters/orders/drop", {"key": "lee", "execute": True})
    server.record("GET", "/v1/actions")


def lose_win(server: Server, binary: Path, data: Path, copy: Path) -> Json:
    """Returns a win that the backup lacks."""
    server.prepare("/v1/campaigns", {"id": "spring", "stock": 100})
    copy.mkdir()
    run_dibs(binary, "backup", "--data", data, "--to", copy)
    return server.prepare("/v1/campaigns/spring/claims", {"user": "kim"})


def take_over(server: Server, win: Json) -> None:
    # `record` moves the clock, which a server refuses while wins may be missing.
    server.examples.append(server.send_until_served("GET", "/v1/take-over"))
    server.examples.append(server.send_until_served("POST", "/v1/take-over/receipts", {"receipts": [win["receipt"]]}))
    server.examples.append(server.send_until_served("POST", "/v1/take-over/finish"))
    server.examples.append(server.send_until_served("POST", "/v1/take-over/acknowledge"))


def erase_user(server: Server) -> None:
    erasure = server.record("POST", "/v1/erasures", {"user": "kim"})
    server.wait_for(f"/v1/erasures/{erasure['id']}", lambda found: found["state"] != "running")
    server.record("GET", f"/v1/erasures/{erasure['id']}")


def repair_webhook(server: Server) -> None:
    refused = "/v1/refused-events"
    server.prepare("/v1/campaigns", {"id": "summer", "stock": 100})
    server.prepare(f"{SUMMER}/claims", {"user": "kim"})
    server.wait_for(refused, lambda found: found["causes"])
    event = server.record("GET", refused)["causes"][0]["event"]
    server.record("GET", f"{refused}/{event}")
    server.record("DELETE", f"{refused}/{event}")
    server.prepare(f"{SUMMER}/claims", {"user": "lee"})
    server.wait_for(refused, lambda found: found["causes"] and found["causes"][0]["event"] != event)
    event = server.send_until_served("GET", refused).answer["causes"][0]["event"]
    server.record("POST", refused, {"id": event})


def run_sql(database: Path, statement: str) -> None:
    with closing(sqlite3.connect(database, isolation_level=None, timeout=60)) as connection:
        connection.execute(statement)


def refill_table(server: Server, database: Path) -> None:
    server.prepare("/v1/campaigns", {"id": "summer", "stock": 100})
    server.prepare(f"{SUMMER}/claims", {"user": "kim"})
    server.prepare("/v1/clock/advance", {"seconds": 0})
    run_sql(database, "DELETE FROM wallet")
    server.record("POST", f"{SUMMER}/missing-rows", {"decision": "insert"})


class RefusingWebhook(BaseHTTPRequestHandler):
    """Refuses the events about coupons."""

    def do_POST(self) -> None:
        event = self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(400 if b'"user"' in event else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        pass


@contextmanager
def serve_webhook() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), RefusingWebhook) as webhook:
        threading.Thread(target=webhook.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{webhook.server_port}/hooks"
        finally:
            webhook.shutdown()


def record_examples(binary: Path) -> list[Example]:
    examples: list[Example] = []
    with tempfile.TemporaryDirectory(prefix="dibs-reference-") as name, serve_webhook() as webhook:
        folder = Path(name)
        (folder / "sagas.toml").write_text(SAGAS)
        (folder / "secret").write_text("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
        with serve(binary, folder, examples, "--sagas", "sagas.toml", "--links-only") as server:
            prepare_event(server)
            use_coupons(server, run_event(server))
            reserve_goods(server)
            invite_to_cinema(server)
            draw_seats(server)
            repair_orders(server, binary)
            operate(server)
        with serve(binary, folder, examples, "--data", "primary") as primary:
            win = lose_win(primary, binary, folder / "primary", folder / "standby")
            erase_user(primary)
        with serve(binary, folder, examples, "--data", "standby") as server:
            take_over(server, win)
        flags = ["--data", "hooks", "--events", webhook, "--webhook-secret-file", "secret"]
        with serve(binary, folder, examples, *flags) as server:
            repair_webhook(server)
        (folder / "table.toml").write_text(TABLE)
        run_sql(folder / "shop.db", "CREATE TABLE wallet (code TEXT PRIMARY KEY, member TEXT)")
        flags = ["--data", "shop", "--ledger", "sqlite:shop.db", "--coupon-table", "table.toml"]
        with serve(binary, folder, examples, *flags) as server:
            refill_table(server, folder / "shop.db")
    return examples
