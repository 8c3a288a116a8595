"""A share consumer of librdkafka releases the first record once, and accepts the rest."""
import json
import sys

from confluent_kafka import AcknowledgeType, Producer, ShareConsumer

common = {"bootstrap.servers": sys.argv[1]}
producer = Producer(common)
for number in range(100):
    producer.produce("rd-jobs", str(number))
producer.flush()

deliveries = []
with ShareConsumer({**common, "group.id": "rd-workers", "share.acknowledgement.mode": "explicit"}) as consumer:
    consumer.subscribe(["rd-jobs"])
    while len(deliveries) < 101:
        for message in consumer.poll(0.2):
            consumer.acknowledge(message, AcknowledgeType.ACCEPT if deliveries else AcknowledgeType.RELEASE)
            deliveries.append(int(message.value()))
        assert not any(consumer.commit_sync().values())
print(json.dumps(sorted(deliveries)))
