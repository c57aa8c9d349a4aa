"""aiokafka with its default settings (see untuned-clients.ts). Its only workload, `flood`, sends as fast as it can."""

import asyncio

from aiokafka import AIOKafkaProducer
from untuned_records import acknowledged, bootstrap, now_ms, numbers, print_timings, topic, value_of


async def flood():
    async with AIOKafkaProducer(bootstrap_servers=bootstrap) as producer:
        await producer.partitions_for(topic)
        for number in numbers():
            sent_ms = now_ms()
            result = await producer.send(topic, value_of(number))
            result.add_done_callback(lambda result, sent_ms=sent_ms: acknowledged(sent_ms, result.exception()))
        await producer.flush()


asyncio.run(flood())
print_timings()
