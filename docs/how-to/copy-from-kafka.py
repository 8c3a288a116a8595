#!/usr/bin/env python3
"""Copies topics from one Kafka cluster to another, and how far consumer groups have read them.

    python3 copy-from-kafka.py OLD:9092 NEW:9092 TOPIC...

Records keep their partition, key, value, headers and time. Stop producers and consumers of the old cluster first: what is written
meanwhile is not copied. Needs kafka-python (Debian: python3-kafka).
"""
import sys
from array import array
from bisect import bisect_left

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import NewTopic
from kafka.errors import TopicAlreadyExistsError
from kafka.structs import OffsetAndMetadata

if len(sys.argv) < 4:
    sys.exit(__doc__)
old, new, *topics = sys.argv[1:]

source = KafkaConsumer(bootstrap_servers=old, enable_auto_commit=False, auto_offset_reset="earliest")
target = KafkaAdminClient(bootstrap_servers=new)
# One request at a time: a record that is sent again stays in its place.
producer = KafkaProducer(bootstrap_servers=new, acks="all", linger_ms=20, max_in_flight_requests_per_connection=1)

copied = {}  # partition -> offset of its first record in the new cluster, offsets of all in the old one
for topic in topics:
    numbers = source.partitions_for_topic(topic)
    if not numbers:
        sys.exit(f"{old} has no topic {topic}")
    try:
        target.create_topics([NewTopic(topic, len(numbers), 1)])
    except TopicAlreadyExistsError:
        pass
    partitions = [TopicPartition(topic, number) for number in sorted(numbers)]
    ends = source.end_offsets(partitions)
    source.assign(partitions)
    source.seek_to_beginning()
    offsets = {partition: array("q") for partition in partitions}
    first = {}
    while any(source.position(partition) < ends[partition] for partition in partitions):
        sends = []
        for partition, records in source.poll(1000).items():
            for record in records:
                number, time = partition.partition, record.timestamp
                sends.append((partition, producer.send(topic, record.value, record.key, record.headers, number, time)))
                offsets[partition].append(record.offset)
        for partition, sent in sends:
            first.setdefault(partition, sent.get(60).offset)
    copied.update({partition: (first[partition], offsets[partition]) for partition in first})
    print(f"{topic}: {sum(map(len, offsets.values()))} records in {len(partitions)} partitions")

groups = KafkaAdminClient(bootstrap_servers=old)
for group, _ in groups.list_consumer_groups():
    moved = {}
    for partition, committed in groups.list_consumer_group_offsets(group).items():
        if partition in copied and committed.offset >= 0:
            begin, offsets = copied[partition]
            moved[partition] = OffsetAndMetadata(begin + bisect_left(offsets, committed.offset), committed.metadata)
    if moved:
        member = KafkaConsumer(bootstrap_servers=new, group_id=group, enable_auto_commit=False)
        member.assign(list(moved))
        member.commit(moved)
        member.close()
        print(f"group {group}: {len(moved)} partitions")
