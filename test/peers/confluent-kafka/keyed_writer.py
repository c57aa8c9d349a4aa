"""An idempotent producer with default settings that writes keyed records at a steady rate.

keyed_writer.py BOOTSTRAP TOPIC RECORDS_PER_SECOND [SETTING=VALUE...]

It writes until standard input ends. Twice a second it prints a line of JSON: the number of acknowledged records, the broker
ids that have recently carried batches, and the recent latencies. The last line also has the number of records that were
sent, and the errors. A record's value starts with its number.
"""

import json
import statistics
import sys
import threading
import time

from confluent_kafka import Producer

KEYS = 10_000
VALUE_BYTES = 1_000
FLUSH_SECONDS_MAX = 60


def main(bootstrap, topic, rate, *settings):
    latencies, errors, produced_by = [], [], {}
    acknowledged = 0

    def on_delivery(error, message):
        nonlocal acknowledged
        if error is not None:
            return errors.append(str(error))
        acknowledged += 1
        latencies.append(round(message.latency() * 1000))

    def on_statistics(text):
        brokers = json.loads(text)["brokers"].values()
        counts = {broker["nodeid"]: broker["req"].get("Produce", 0) for broker in brokers}
        used = [node for node, count in counts.items() if count > produced_by.get(node, 0)]
        produced_by.clear()
        produced_by.update(counts)
        recent = {"medianMs": statistics.median(latencies), "maxMs": max(latencies)} if latencies else {}
        print(json.dumps({"acknowledged": acknowledged, "brokerIds": used} | recent), flush=True)
        latencies.clear()

    producer = Producer(
        {"bootstrap.servers": bootstrap, "enable.idempotence": True}
        | {"statistics.interval.ms": 500, "stats_cb": on_statistics}
        | dict(setting.split("=", 1) for setting in settings)
    )
    reader = threading.Thread(target=sys.stdin.read)
    reader.start()
    started, sent = time.monotonic(), 0
    while reader.is_alive():
        while sent < (time.monotonic() - started) * float(rate):
            producer.produce(topic, key=str(sent % KEYS), value=str(sent).ljust(VALUE_BYTES), on_delivery=on_delivery)
            sent += 1
        producer.poll(0.002)
    producer.flush(FLUSH_SECONDS_MAX)
    print(json.dumps({"acknowledged": acknowledged, "brokerIds": [], "sent": sent, "errors": errors[:10]}), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
