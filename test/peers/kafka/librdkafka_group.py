"""Two consumers with group.protocol=consumer share a topic, one of them by pattern; both commit."""
import json
import sys

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic

common = {"bootstrap.servers": sys.argv[1]}
admin = AdminClient(common)
admin.create_topics([NewTopic("shared-out", 4)])["shared-out"].result()
config = {**common, "group.id": "rd", "group.protocol": "consumer", "group.remote.assignor": "range", "auto.offset.reset": "earliest"}
consumers = [Consumer(config), Consumer(config)]
consumers[0].subscribe(["shared-out"])
consumers[1].subscribe(["^shared-.*"])
while [len(one.assignment()) for one in consumers] != [2, 2]:
    for one in consumers:
        one.poll(0.05)

producer = Producer(common)
for number in range(40):
    producer.produce("shared-out", str(number), partition=number % 4)
producer.flush()
counts = [0, 0]
while sum(counts) < 40:
    for at, one in enumerate(consumers):
        counts[at] += len(one.consume(40, 0.05))
group = admin.describe_consumer_groups(["rd"])["rd"].result()
for one in consumers:
    one.close()
print(json.dumps([counts, group.type.name, group.partition_assignor]))
