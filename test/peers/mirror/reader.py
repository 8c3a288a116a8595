"""Reads the topic "orders" as a group, prints "partition offset" for each record, and commits. Arguments: bootstrap servers, group, count."""
import sys

from confluent_kafka import Consumer

consumer = Consumer({"bootstrap.servers": sys.argv[1], "group.id": sys.argv[2], "auto.offset.reset": "earliest", "enable.auto.commit": False})
consumer.subscribe(["orders"])
left = int(sys.argv[3])
while left > 0:
    for record in consumer.consume(min(left, 1000), 0.2):
        if record.error():
            raise SystemExit(record.error())
        print(record.partition(), record.offset())
        left -= 1
consumer.commit(asynchronous=False)
consumer.close()
