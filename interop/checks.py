"""Shared by the Python suites: runs checks and prints how many passed."""
import sys
import time
import traceback
import uuid

passed, failed = 0, 0
BOOTSTRAP = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:9092"


def fresh(prefix):
    """Returns a unique name for a topic or group."""
    return f"{prefix}-{uuid.uuid4().hex[:8]}"


def check(function):
    """Decorator that runs a check immediately and counts the result."""
    global passed, failed
    try:
        function()
        passed += 1
    except Exception:
        failed += 1
        print(f"FAILED {function.__name__}", flush=True)
        traceback.print_exc()
    return function


def eventually(condition, seconds=60):
    """Waits until a condition holds. Apache Kafka's brokers see metadata changes with a delay."""
    end_at = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end_at, f"the condition did not hold within {seconds} s"
        time.sleep(0.05)


def end():
    print(f"{passed} passed, {failed} failed", flush=True)
    sys.exit(1 if failed else 0)
