"""librdkafka with its default settings (see untuned-clients.ts).

`wait` flushes after each record. `keyed` is idempotent, and sends 500 records with different keys per second.
`transactions` commits one transaction of 10 records after the other.
"""

from confluent_kafka import Producer
from untuned_records import acknowledged, bootstrap, now_ms, numbers, print_timings, topic, value_of, workload

KEYED_PAUSE_MS = 2
TRANSACTION_RECORDS = 10


def connect(settings):
    producer = Producer({"bootstrap.servers": bootstrap, **settings})
    producer.list_topics(topic, timeout=30)
    return producer


def send(producer, number, key=None):
    sent_ms = now_ms()
    producer.produce(topic, value_of(number), key, on_delivery=lambda error, _: acknowledged(sent_ms, error))


def wait():
    producer = connect({})
    for number in numbers():
        send(producer, number)
        producer.flush()


def keyed():
    producer = connect({"enable.idempotence": True})
    started_ms = now_ms()
    for number in numbers():
        send(producer, number, key=str(number))
        producer.poll(0)
        while (pause_ms := started_ms + (number + 1) * KEYED_PAUSE_MS - now_ms()) > 0:
            # A timeout below one millisecond would not wait at all.
            producer.poll(max(pause_ms, 1) / 1000)
    producer.flush()


def transactions():
    producer = connect({"transactional.id": topic})
    producer.init_transactions()
    for first in numbers(TRANSACTION_RECORDS):
        sent_ms = now_ms()
        producer.begin_transaction()
        for number in range(first, first + TRANSACTION_RECORDS):
            producer.produce(topic, value_of(number))
        producer.commit_transaction()
        for _ in range(TRANSACTION_RECORDS):
            acknowledged(sent_ms)


{"wait": wait, "keyed": keyed, "transactions": transactions}[workload]()
print_timings()
