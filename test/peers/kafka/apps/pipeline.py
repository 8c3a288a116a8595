"""Writes "partition:offset" for each record of NAME-in to NAME-out, exactly once. Arguments: bootstrap servers, NAME."""
import itertools
import signal
import sys

from confluent_kafka import Consumer, Producer, TopicPartition

servers, name = sys.argv[1:]
producer = Producer({"bootstrap.servers": servers, "transactional.id": name, "transaction.timeout.ms": 30000})
consumer = Consumer(
    {
        "bootstrap.servers": servers,
        "group.id": name,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "session.timeout.ms": 10000,
    }
)
producer.init_transactions()
consumer.subscribe([f"{name}-in"])
for turn in itertools.count():
    # Ends the program, which is then started again: send_offsets_to_transaction can hang past any timeout once the
    # group's coordinator has left the metadata (confluentinc/librdkafka#5511).
    signal.alarm(15)
    records = [one for one in consumer.consume(100, 0.2) if one.error() is None]
    offsets = {one.partition(): TopicPartition(one.topic(), one.partition(), one.offset() + 1) for one in records}
    for commits in [] if not records else [False, True] if turn % 5 == 0 else [True]:
        producer.begin_transaction()
        for one in records:
            producer.produce(f"{name}-out", f"{one.partition()}:{one.offset()}", partition=one.partition())
        producer.send_offsets_to_transaction(list(offsets.values()), consumer.consumer_group_metadata())
        producer.flush()
        if commits:
            producer.commit_transaction()
        else:
            producer.abort_transaction()
