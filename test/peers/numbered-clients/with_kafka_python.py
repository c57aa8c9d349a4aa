"""kafka-python: `write BOOTSTRAP TOPIC PARTITIONS TIMEOUT_MS` or `read BOOTSTRAP TOPIC GROUP TIMEOUT_MS`."""

import logging
import socket

from kafka import KafkaConsumer, KafkaProducer, __version__
from kafka.errors import KafkaConnectionError
from numbered_lines import arguments, now_ms, numbers, say


def write(bootstrap, topic, partitions, timeout):
    producer = KafkaProducer(bootstrap_servers=bootstrap, acks="all", enable_idempotence=True, **timeout)
    sent = 0
    for number in numbers():
        answer = producer.send(topic, value=str(number).encode(), partition=number % partitions)
        answer.add_callback(lambda at, number=number: say("ACK", number, at.partition, at.offset, now_ms()))
        answer.add_errback(lambda error, number=number: say("FAIL", number, repr(error)))
        sent += 1
    producer.flush()
    say("END", sent)


def read(bootstrap, topic, group, timeout):
    # Version 2 refuses a request timeout that is not above the group's, which is 10 s there.
    session = {"session_timeout_ms": 6_000} if timeout else {}
    consumer = KafkaConsumer(
        topic, bootstrap_servers=bootstrap, group_id=group, auto_offset_reset="earliest", **session, **timeout
    )
    while True:
        try:
            for records in consumer.poll(timeout_ms=1_000).values():
                for record in records:
                    say("READ", record.value.decode(), record.partition, record.offset, now_ms())
        except KafkaConnectionError:
            # Version 3 raises it where it has asked a lost agent for metadata.
            logging.exception("polls again")


logging.basicConfig(level=logging.INFO, format="%(asctime)s %(name)s %(message)s")
role, bootstrap, topic, last, timeout = arguments("request_timeout_ms")
if timeout:
    # Its pauses would grow to 30 s, and version 2 asks for other agents only after each.
    timeout["reconnect_backoff_max_ms"] = 1_000
    if not __version__.startswith("2."):
        from kafka.net.manager import KafkaConnectionManager

        # Version 3 may request metadata from the lost agent. The timeouts limit that attempt, and the backoff prevents another.
        KafkaConnectionManager.DEFAULT_CONFIG.update(socket_connection_setup_timeout_ms=2_000, socket_connection_setup_timeout_max_ms=2_000)
        timeout["reconnect_backoff_ms"] = 1_000
    # Version 2 waits for a connection as long as the system does.
    timeout["socket_options"] = [
        (socket.IPPROTO_TCP, socket.TCP_NODELAY, 1),
        (socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 2_000),
    ]
if role == "write":
    write(bootstrap.split(","), topic, int(last), timeout)
else:
    read(bootstrap.split(","), topic, last, timeout)
