"""aiokafka as a program of outage-clients.ts."""

import asyncio
import threading

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from commands import report, serve

PRODUCER = {"request_timeout_ms": 2_000}
CONSUMER = {"request_timeout_ms": 800, "heartbeat_interval_ms": 300, "fetch_max_wait_ms": 200}


class Actor:
    producer = None

    async def open(self, bootstrap, transactional_id=None):
        if self.producer:
            self.stopping = asyncio.create_task(self.producer.stop())
        self.results = []
        self.producer = AIOKafkaProducer(
            bootstrap_servers=bootstrap, enable_idempotence=True, transactional_id=transactional_id, **PRODUCER
        )
        await self.producer.start()

    async def write(self, topic, value, partitions):
        self.results += [await self.producer.send(topic, value.encode(), partition=int(each)) for each in partitions.split(",")]

    async def flush(self):
        while self.results:
            await self.results.pop()

    async def begin(self):
        await self.producer.begin_transaction()

    async def offset(self, group, topic, partition, offset):
        await self.producer.send_offsets_to_transaction({TopicPartition(topic, int(partition)): int(offset)}, group)

    async def commit(self):
        await self.producer.commit_transaction()

    async def abort(self):
        await self.producer.abort_transaction()

    async def consume(self, bootstrap, group, topics):
        settings = {"group_id": group, "auto_offset_reset": "earliest", "isolation_level": "read_committed"} | CONSUMER
        async with AIOKafkaConsumer(*topics.split(","), bootstrap_servers=bootstrap, **settings) as consumer:
            async for record in consumer:
                report(self.name, "read", record.topic, record.partition, record.offset, record.value.decode())


loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()
serve(Actor, lambda coroutine: asyncio.run_coroutine_threadsafe(coroutine, loop).result())
