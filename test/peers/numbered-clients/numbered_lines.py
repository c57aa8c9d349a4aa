"""What the Python programs beside this file share: their arguments, their pace, and the lines that they print."""

import os
import sys
import threading
import time

PAUSE_SECONDS = int(os.environ.get("NUMBERED_PAUSE_MS", 40)) / 1000


def say(*words):
    # One write for each line: several threads may speak.
    sys.stdout.write(" ".join(map(str, words)) + "\n")
    sys.stdout.flush()


def now_ms():
    return int(time.time() * 1000)


def end_of_input():
    """Returns an event that is set when standard input ends."""
    ending = threading.Event()
    threading.Thread(target=lambda: (sys.stdin.read(), ending.set()), daemon=True).start()
    return ending


def numbers():
    """Counts at a steady pace until standard input ends."""
    ending = end_of_input()
    number = int(os.environ.get("NUMBERED_FIRST", 0))
    while not ending.wait(PAUSE_SECONDS):
        yield number
        number += 1


def arguments(timeout_name):
    """The role, the bootstrap servers, the topic, partitions or group, and the request timeout as a setting."""
    role, bootstrap, topic, last, timeout_ms = sys.argv[1:]
    timeout = {} if timeout_ms == "default" else {timeout_name: int(timeout_ms)}
    return role, bootstrap, topic, last, timeout
