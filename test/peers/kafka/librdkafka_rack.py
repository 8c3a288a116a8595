"""Prints the partition and the value of each committed record. Arguments: the brokers, the topic, and the rack."""
import sys

from confluent_kafka import Consumer, TopicPartition

brokers, topic, rack = sys.argv[1:]
consumer = Consumer({"bootstrap.servers": brokers, "group.id": rack, "client.rack": rack, "auto.offset.reset": "error"})
consumer.assign([TopicPartition(topic, index, 0) for index in range(3)])
while True:
    message = consumer.poll()
    print(message.error() or f"{message.partition()} {message.value().decode()}", flush=True)
