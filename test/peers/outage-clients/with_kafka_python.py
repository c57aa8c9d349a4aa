"""kafka-python 2 or 3 as a program of outage-clients.ts."""

import logging
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import kafka
from commands import report, serve
from kafka.errors import KafkaConnectionError, KafkaTimeoutError
from kafka.structs import OffsetAndMetadata, TopicPartition

FAILOVER = {
    "reconnect_backoff_max_ms": 1_000,
    "socket_options": [(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1), (socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 2_000)],
}
TRANSACTION_CALL_SECONDS = 4

if kafka.__version__.startswith("2."):
    FAILOVER |= {"request_timeout_ms": 6_500}
    # Version 2 requires a session timeout below the request timeout.
    CONSUMER_FAILOVER = FAILOVER | {"session_timeout_ms": 6_000}
else:
    from kafka.net.manager import KafkaConnectionManager

    FAILOVER |= {"request_timeout_ms": 4_000, "reconnect_backoff_ms": 1_000, "bootstrap_timeout_ms": 1_000}
    CONSUMER_FAILOVER = FAILOVER
    # The constructors of the producer and the consumer do not accept these settings.
    KafkaConnectionManager.DEFAULT_CONFIG.update(socket_connection_setup_timeout_ms=2_000, socket_connection_setup_timeout_max_ms=2_000)


def with_deadline(call, *arguments):
    """If the client cannot connect to a coordinator, it drops the transactional request, and the call never returns."""
    return ThreadPoolExecutor(1).submit(call, *arguments).result(TRANSACTION_CALL_SECONDS)


def create_producer(servers, **settings):
    """The client spends its whole bootstrap timeout on one random server, so a plain retry can choose a dead one many times."""
    for choice in [servers, *servers[1:]]:
        try:
            return kafka.KafkaProducer(bootstrap_servers=choice, **settings)
        except KafkaTimeoutError as error:
            logging.warning("trying the next bootstrap server after %r", error)
    return kafka.KafkaProducer(bootstrap_servers=servers[0], **settings)


class Actor:
    producer = None

    def open(self, bootstrap, transactional_id=None):
        previous, self.producer, self.results = self.producer, None, []
        if previous:
            previous.close(timeout=0)
        self.producer = create_producer(
            bootstrap.split(","), acks="all", enable_idempotence=True, transactional_id=transactional_id, **FAILOVER
        )
        if transactional_id:
            with_deadline(self.producer.init_transactions)

    def write(self, topic, value, partitions):
        self.results += [self.producer.send(topic, value.encode(), partition=int(each)) for each in partitions.split(",")]

    def flush(self):
        while self.results:
            self.results.pop().get(TRANSACTION_CALL_SECONDS if self.producer.config["transactional_id"] else None)

    def begin(self):
        self.producer.begin_transaction()

    def offset(self, group, topic, partition, offset):
        offsets = {TopicPartition(topic, int(partition)): OffsetAndMetadata(int(offset), "", -1)}
        with_deadline(self.producer.send_offsets_to_transaction, offsets, group)

    def commit(self):
        with_deadline(self.producer.commit_transaction)

    def abort(self):
        with_deadline(self.producer.abort_transaction)

    def consume(self, bootstrap, group, topics):
        settings = {"group_id": group, "auto_offset_reset": "earliest", "isolation_level": "read_committed"} | CONSUMER_FAILOVER
        with closing(kafka.KafkaConsumer(*topics.split(","), bootstrap_servers=bootstrap.split(","), **settings)) as consumer:
            while True:
                try:
                    for records in consumer.poll(timeout_ms=1_000).values():
                        for record in records:
                            report(self.name, "read", record.topic, record.partition, record.offset, record.value.decode())
                except KafkaConnectionError as error:
                    logging.warning("polling again after %r", error)


serve(Actor)
