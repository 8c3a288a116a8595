"""Confluent's Python serializers through the broker's Kafka port: `produce` writes a record in each format, `consume` prints them."""
import json
import sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format, timestamp_pb2

verb, url, servers, login, avro, json_schema = sys.argv[1:]
registry = SchemaRegistryClient({"url": url, "basic.auth.user.info": login})
user, password = login.split(":")
kafka = {
    "bootstrap.servers": servers,
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.username": user,
    "sasl.password": password,
}

# What protoc would make of the two files in clients.test.ts.
FILES = [
    """name: "unit.proto" package: "lab" syntax: "proto3"
       message_type { name: "Unit" field { name: "symbol" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING } }""",
    """name: "reading.proto" package: "lab" syntax: "proto3" dependency: ["unit.proto", "google/protobuf/timestamp.proto"]
       message_type {
         name: "Reading"
         field { name: "device" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
         field { name: "celsius" number: 2 label: LABEL_OPTIONAL type: TYPE_DOUBLE }
         field { name: "unit" number: 3 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".lab.Unit" }
         field { name: "at" number: 4 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" }
       }""",
]
assert timestamp_pb2.DESCRIPTOR.name == "google/protobuf/timestamp.proto"
pool = descriptor_pool.Default()
for text in FILES:
    pool.Add(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()))
Reading = message_factory.GetMessageClass(pool.FindMessageTypeByName("lab.Reading"))


def produce():
    value = {"device": "python", "celsius": 21.5}
    in_header = {"schema.id.serializer": header_schema_id_serializer}
    producer = Producer({**kafka, "enable.idempotence": True})
    errors = []
    for conf in [{}, in_header]:
        for topic, serializer, given in [
            ("avro", AvroSerializer(registry, avro, conf=conf), value),
            ("json", JSONSerializer(json_schema, registry, conf=conf), value),
            ("protobuf", ProtobufSerializer(Reading, registry, conf), Reading(**value, unit={"symbol": "C"})),
        ]:
            headers = []
            payload = serializer(given, SerializationContext(topic, MessageField.VALUE, headers))
            producer.produce(topic, payload, headers=headers, on_delivery=lambda error, _: errors.append(error and error.str()))
    producer.flush(30)
    return errors


def consume():
    found = {}
    for topic, deserializer in [
        ("avro", AvroDeserializer(registry)),
        ("json", JSONDeserializer(None, schema_registry_client=registry)),
        ("protobuf", ProtobufDeserializer(Reading, schema_registry_client=registry)),
    ]:
        consumer = Consumer({**kafka, "group.id": topic, "enable.partition.eof": True, "enable.auto.commit": False})
        consumer.assign([TopicPartition(topic, 0, 0)])
        found[topic] = []
        while not (message := consumer.poll(30)).error():
            value = deserializer(message.value(), SerializationContext(topic, MessageField.VALUE, message.headers()))
            found[topic].append(value.device if topic == "protobuf" else value["device"])
        consumer.close()
    return found


print(json.dumps(produce() if verb == "produce" else consume()))
