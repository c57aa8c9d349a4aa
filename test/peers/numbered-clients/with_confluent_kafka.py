"""confluent-kafka: `write BOOTSTRAP TOPIC PARTITIONS TIMEOUT_MS` or `read BOOTSTRAP TOPIC GROUP TIMEOUT_MS`."""

import os

from confluent_kafka import Consumer, Producer
from numbered_lines import arguments, end_of_input, now_ms, numbers, say


def login():
    if "NUMBERED_USER" not in os.environ:
        return {}
    return {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.username": os.environ["NUMBERED_USER"],
        "sasl.password": os.environ["NUMBERED_PASSWORD"],
    }


def write(bootstrap, topic, partitions, timeout):
    producer = Producer({"bootstrap.servers": bootstrap, "acks": "all", "enable.idempotence": True} | timeout | login())

    def answered(number, error, record):
        if error is not None:
            return say("FAIL", number, error)
        say("ACK", number, record.partition(), record.offset(), now_ms())

    sent = 0
    for number in numbers():
        producer.produce(
            topic,
            key=str(number % partitions),
            value=str(number),
            partition=number % partitions,
            on_delivery=lambda error, record, number=number: answered(number, error, record),
        )
        producer.poll(0)
        sent += 1
    producer.flush()
    say("END", sent)


def read(bootstrap, topic, group, timeout):
    settings = {"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest"}
    # With automatic storing, `close` can commit the offset of a transaction marker that follows unread records.
    settings["enable.auto.offset.store"] = False
    consumer = Consumer(settings | timeout | login())
    consumer.subscribe([topic])
    ending = end_of_input()
    while not ending.is_set():
        record = consumer.poll(1)
        if record is not None and record.error() is None:
            say("READ", record.value().decode(), record.partition(), record.offset(), now_ms())
            consumer.store_offsets(record)
    consumer.close()


role, bootstrap, topic, last, timeout = arguments("socket.timeout.ms")
if timeout:
    # A frozen agent accepts connections, so the client also waits for the handshake of its next one.
    timeout |= {"socket.connection.setup.timeout.ms": 2_000, "reconnect.backoff.max.ms": 1_000}
if role == "write":
    write(bootstrap, topic, int(last), timeout)
else:
    read(bootstrap, topic, last, timeout)
