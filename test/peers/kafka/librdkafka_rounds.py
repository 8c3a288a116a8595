"""Commits numbered records to three partitions, and aborts others in between. Arguments: the brokers and the topic.

After each commit, it prints how many records each partition has. It ends when its input does.
"""
import select, sys

from confluent_kafka import KafkaException, Producer

brokers, topic = sys.argv[1:]
producer = Producer({"bootstrap.servers": brokers, "transactional.id": topic})
producer.init_transactions()


def write(values):
    producer.begin_transaction()
    for value in values:
        for partition in range(3):
            producer.produce(topic, str(value).ljust(1000), partition=partition)
    producer.flush()


count = 0
while not select.select([sys.stdin], [], [], 0.2)[0]:
    try:
        write(["aborted"])
        producer.abort_transaction()
        write(range(count, count + 50))
        producer.commit_transaction()
        count += 50
        print(count, flush=True)
    except KafkaException as error:
        if not error.args[0].txn_requires_abort():
            raise
        producer.abort_transaction()
