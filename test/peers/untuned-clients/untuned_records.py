"""The arguments, the records and the output that the Python programs share (see untuned-clients.ts)."""

import sys
import time

RECORD_BYTES = 1000

workload, bootstrap, topic = sys.argv[1:4]
seconds, records_max = map(int, sys.argv[4:6])
timings = []


def now_ms():
    return time.monotonic() * 1000


def numbers(step=1):
    """Yields record numbers until the time is over."""
    end_ms = now_ms() + seconds * 1000
    for number in range(0, records_max, step):
        if now_ms() >= end_ms:
            return
        yield number


def value_of(number):
    return str(number).encode().ljust(RECORD_BYTES, b"x")


def acknowledged(sent_ms, error=None):
    if error is not None:
        sys.exit(f"a record failed: {error}")
    timings.append((sent_ms, now_ms()))


def print_timings():
    print("\n".join(f"{sent_ms:.3f} {acknowledged_ms:.3f}" for sent_ms, acknowledged_ms in timings))
