"""Writes numbered records with Debian's python3-confluent-kafka (librdkafka), until standard input ends.

    client.py BOOTSTRAP TOPIC PARTITIONS FIRST RATE [KEY=VALUE ...]

It prints the same lines as NumberedProducer.java.
"""

import sys
import threading
import time

from confluent_kafka import Producer

UNANSWERED_MAX = 20_000


def say(line):
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def numbered(bootstrap, topic, partitions, first, rate, *settings):
    partitions, first, rate = int(partitions), int(first), int(rate)
    producer = Producer(
        {
            "bootstrap.servers": bootstrap,
            "acks": "all",
            "enable.idempotence": True,
            "linger.ms": 5,
            "message.timeout.ms": 180_000,
            "socket.timeout.ms": 5_000,
            "topic.metadata.refresh.interval.ms": 5_000,
            "reconnect.backoff.max.ms": 1_000,
            **dict(setting.split("=", 1) for setting in settings),
        }
    )
    metadata = producer.list_topics(topic, timeout=60)
    leader = metadata.brokers[metadata.topics[topic].partitions[0].leader]
    say(f"LEADER {leader.host}:{leader.port}")
    ending = threading.Event()
    threading.Thread(target=lambda: (sys.stdin.read(), ending.set()), daemon=True).start()
    unanswered = 0

    def answer_to(number):
        def answered(error, message):
            nonlocal unanswered
            unanswered -= 1
            if error is None:
                say(f"ACK {number} {message.partition()} {message.offset()} {int(time.time() * 1000)}")
            else:
                say(f"FAIL {number} {error}")

        return answered

    sent, start = 0, time.monotonic()
    while not ending.is_set():
        if sent >= (time.monotonic() - start) * rate or unanswered >= UNANSWERED_MAX:
            producer.poll(max(0.001, 1 / rate))
            continue
        number = first + sent
        partition = number % partitions
        try:
            producer.produce(
                topic, key=f"k{partition}", value=str(number), partition=partition, on_delivery=answer_to(number)
            )
            sent, unanswered = sent + 1, unanswered + 1
        except BufferError:
            producer.poll(0.01)
    left = producer.flush(180)
    if left:
        sys.exit(f"{left} records unanswered")
    say(f"END {sent}")


if __name__ == "__main__":
    numbered(*sys.argv[1:])
