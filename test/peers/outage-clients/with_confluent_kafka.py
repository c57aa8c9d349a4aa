"""confluent-kafka as a program of outage-clients.ts."""

import functools
import logging
from contextlib import closing

from commands import report, serve
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

FAILOVER = {"socket.timeout.ms": 3_000, "socket.connection.setup.timeout.ms": 2_000, "reconnect.backoff.max.ms": 1_000}
CALL_TIMEOUT_SECONDS = 60


def retrying(call, *arguments):
    while True:
        try:
            return call(*arguments, CALL_TIMEOUT_SECONDS)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
            logging.warning("retrying after %s", error)


@functools.cache
def group_metadata(group):
    with closing(Consumer({"group.id": group})) as consumer:
        return consumer.consumer_group_metadata()


class Actor:
    def open(self, bootstrap, transactional_id=None):
        settings = FAILOVER | {"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 100}
        self.results = []
        self.producer = Producer(settings | ({"transactional.id": transactional_id} if transactional_id else {}))
        if transactional_id:
            retrying(self.producer.init_transactions)

    def write(self, topic, value, partitions):
        results = self.results
        for partition in partitions.split(","):
            self.producer.produce(topic, value, partition=int(partition), on_delivery=lambda error, _: results.append(error))

    def flush(self):
        self.producer.flush()
        errors = [error for error in self.results if error is not None]
        self.results.clear()
        if errors:
            raise KafkaException(errors[0])

    def begin(self):
        self.producer.begin_transaction()

    def offset(self, group, topic, partition, offset):
        offsets = [TopicPartition(topic, int(partition), int(offset))]
        retrying(self.producer.send_offsets_to_transaction, offsets, group_metadata(group))

    def commit(self):
        retrying(self.producer.commit_transaction)

    def abort(self):
        retrying(self.producer.abort_transaction)

    def consume(self, bootstrap, group, topics):
        settings = {"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest"}
        with closing(Consumer(FAILOVER | settings)) as consumer:
            consumer.subscribe(topics.split(","))
            while True:
                record = consumer.poll()
                if record.error() is None:
                    report(self.name, "read", record.topic(), record.partition(), record.offset(), record.value().decode())
                else:
                    logging.warning("%s: %s", self.name, record.error())


serve(Actor)
