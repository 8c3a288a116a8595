"""Produces with every codec, and reads back once the topic is compacted. The producers stay connected, and idle, until then."""
import json
import sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

common = {"bootstrap.servers": sys.argv[1]}
topic = "__current"
admin = AdminClient(common)
configs = {"cleanup.policy": "compact", "max.compaction.lag.ms": "1", "effectmq.engine": "memory"}
admin.create_topics([NewTopic(topic, 1, config=configs)])[topic].result()

producers = []
for codec in ["none", "gzip", "snappy", "lz4", "zstd"]:
    producer = Producer({**common, "compression.type": codec, "enable.idempotence": True, "linger.ms": 100})
    producers.append(producer)
    producer.list_topics(topic)
    for number in range(200):
        producer.produce(topic, key=codec, value=f"{number} " * 500, headers={"name": "value", "null": None})
    producer.produce(topic, key=f"no-{codec}", value=None)
    producer.flush()


def read_all():
    consumer = Consumer({**common, "group.id": "g", "enable.partition.eof": True, "check.crcs": True})
    consumer.assign([TopicPartition(topic, 0, 0)])
    records = []
    while not (message := consumer.poll()).error():
        records.append([message.key().decode(), message.value() and message.value()[:3].decode()])
    consumer.close()
    return records


while len(records := read_all()) > 10:
    pass
print(json.dumps(records))
