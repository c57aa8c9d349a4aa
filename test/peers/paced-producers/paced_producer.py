"""confluent-kafka and aiokafka as programs of paced-producers.ts. The first argument selects the library."""

import asyncio
import json
import random
import sys
import time

BURST_SECONDS_MAX = 0.1

library, bootstrap, topic, pace, record_bytes, *pairs = sys.argv[1:]
settings = dict(pair.split("=") for pair in pairs)
value = bytes(int(record_bytes))


def bursts():
    """Yields the number of records that are due, and the pause that follows them."""
    start, sent = time.monotonic(), 0
    while True:
        due = int((time.monotonic() - start) * int(pace))
        yield due - sent, random.uniform(0, BURST_SECONDS_MAX)
        sent = due


def with_confluent_kafka():
    from confluent_kafka import Producer

    producer = Producer({"bootstrap.servers": bootstrap, **settings})
    while pace == "wait":
        producer.produce(topic, value)
        producer.flush()
    for count, pause in bursts():
        for _ in range(count):
            producer.produce(topic, value)
        producer.poll(0)
        time.sleep(pause)


async def with_aiokafka():
    from aiokafka import AIOKafkaProducer

    options = {name: json.loads(text) for name, text in settings.items()}
    async with AIOKafkaProducer(bootstrap_servers=bootstrap, **options) as producer:
        for count, pause in bursts():
            for _ in range(count):
                await producer.send(topic, value)
            await asyncio.sleep(pause)


if library == "aiokafka":
    asyncio.run(with_aiokafka())
else:
    with_confluent_kafka()
