"""An application with Confluent's Avro serializers. Usage: write|read BOOTSTRAP TOPIC REGISTRY_URL ARGUMENT

`write` registers a schema and produces records. Its argument is JSON with `schema`, `references` and `records`.
`read` prints as many records as its argument says, one line of JSON each, with the id of their schema.
"""

import json
import sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

action, bootstrap, topic, url, argument = sys.argv[1:]
registry = SchemaRegistryClient({"url": url})
context = SerializationContext(topic, MessageField.VALUE)
naming = {"subject.name.strategy.type": "TOPIC"}


def write(job: dict) -> None:
    references = [SchemaReference(**each) for each in job["references"]]
    serialize = AvroSerializer(registry, Schema(job["schema"], "AVRO", references), conf=naming)
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    errors = []
    for record in job["records"]:
        producer.produce(topic, serialize(record, context), on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(60) == 0 and not any(errors), errors


def read(count: int) -> None:
    deserialize = AvroDeserializer(registry, conf=naming)
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, 0)])
    for _ in range(count):
        message = consumer.poll(60)
        assert message is not None and message.error() is None, message and message.error()
        schema_id = int.from_bytes(message.value()[1:5])
        print(json.dumps({"schemaId": schema_id, "record": deserialize(message.value(), context)}))
    consumer.close()


{"write": write, "read": read}[action](json.loads(argument))
