/**
 * Compatibility levels: the changes of behaviour that an existing cluster gets only when its operator raises its level.
 *
 * Level 1 is the behaviour of release 0.6.0. A key's `fallback` is its default at the newest level. To change a default or another behaviour,
 * add a level and an entry to `changes`. Never add an entry to a level that clusters already have. Corrections of wrong results, of data
 * loss and of security holes need no entry, because they apply at once.
 */
export interface Change {
  /** The first level with the new behaviour. */
  readonly level: number
  /** The new behaviour, in sentences for the operator. */
  readonly description: string
}

const changesByName = {
  "nack-counts": {
    level: 2,
    description:
      "basic.nack, a release and an orderly close count towards the delivery limit of a quorum queue. A message that a consumer requeues more often than the limit is dead-lettered or dropped."
  },
  "rabbitmq-version": {
    level: 2,
    description: "AMQP clients are told a newer version of RabbitMQ. Some clients, such as Celery, choose their behaviour by it."
  },
  "kafka-process-ports": {
    level: 2,
    description: "With --processes, each process is a Kafka broker with its own port, which clients must be able to reach."
  },
  "json-templates": {
    level: 2,
    description:
      "In the JSON template of a rule or webhook, text that is one JSON value is inserted as it is, and not as a string. Put the placeholder in quotes to keep the string."
  },
  "optional-properties": {
    level: 2,
    description:
      "The registry refuses a new optional property of an open JSON object if a binding could then reject old payloads. The subject's policy LENIENT allows it."
  },
  "memory-shares": {
    level: 2,
    description: "One tenant can fill at most seven eighths of the engine memory."
  },
  "connection-balancing": {
    level: 2,
    description: "Balancing a cluster also disconnects some MQTT clients without a persistent session, to spread them."
  },
  "disk-reserve": {
    level: 3,
    description: "Publishers are stopped shortly before a disk is full, so that consumers and administration can continue."
  },
  "anonymous-management": {
    level: 3,
    description:
      "With auth.allowAnonymous and no users, Kafka and RocketMQ clients on any machine can change and delete the topics and groups that the ACL does not restrict."
  },
  "memory-overhead": {
    level: 4,
    description:
      "The limits of retained, delayed and unacknowledged messages count all memory of a message, so fewer small messages fit. The limit of delayed messages is higher."
  },
  "timestamps-as-text": {
    level: 5,
    description:
      "SQL rules and connectors write the dates and times of schemas, and a computed time such as d.at + 1000, as ISO 8601 text, and not as a number or a Protobuf message. This also changes keys, topics and headers that contain such a time. Use int() to keep the number."
  },
  "ordered-shovels": {
    level: 5,
    description:
      "A shovel from a topic without --prefetch sends the records of a partition one at a time. A full queue then cannot reorder them, but the shovel is slower."
  },
  tombstones: {
    level: 5,
    description:
      "A tombstone no longer becomes a record with empty fields. An SQL rule that only reads fields of the payload passes it on as a tombstone, and a webhook with such a body makes it a dead letter."
  },
  "shared-tails": {
    level: 6,
    description:
      "A node that writes a little to more than 1,024 partitions and queues keeps their latest records in one file, which makes checkpoints much faster. Releases before 0.8.0 refuse a data directory with that file."
  },
  "shared-objects": {
    level: 6,
    description:
      "Small partitions in S3 and HDFS are merged into shared objects, which takes far fewer requests. Releases before 0.8.0 can then no longer read these partitions."
  },
  "upsert-deletes": {
    level: 6,
    description:
      "A PostgreSQL connector with --upsert deletes the row of a tombstone, where it used to write the tombstone as a row. Without the DELETE privilege, the tombstone becomes a dead letter."
  },
  "webhook-requests": {
    level: 6,
    description:
      "A webhook has at most 64 requests in flight for each shard group, instead of one for each partition. It can then be slower if its topic has very many partitions."
  },
  "webhook-pauses": {
    level: 6,
    description:
      "Retry-After pauses all partitions of a webhook on a node, and not only the one that got the response. A 413 with that header is retried, where it used to cause a dead letter."
  },
  "shovel-requests": {
    level: 6,
    description:
      "A shovel from a topic sends at most 32 partitions of a shard group at once. It can then be slower if its topic has very many partitions."
  },
  "copied-topic-layout": {
    level: 6,
    description:
      "A topic that is created for a Kafka connector gets the partitions and the cleanup policy of the remote topic, instead of the defaults. Existing topics do not change."
  },
  "joined-data-sections": {
    level: 6,
    description:
      "An AMQP 1.0 body in several data sections reaches other protocols as the joined bytes, and not as encoded sections with the type amqp-1.0. Stored messages keep their form."
  },
  "logical-types": {
    level: 6,
    description:
      "schema_decode and the JSON columns of exports and Parquet connectors give a Protobuf wrapper or Struct as its content, and every date or time other than a timestamp-millis as ISO 8601 text. The argument 'base-types' keeps the earlier output of schema_decode."
  },
  "storage-overhead": {
    level: 7,
    description:
      "The limits of the engine memory, of delayed Kafka records and of held RocketMQ messages count all memory of a batch or message, so fewer small ones fit."
  },
  "share-overhead": {
    level: 8,
    description:
      "A partition of a Kafka share session counts 2 KiB in the memory budget instead of 1 KiB, so half as many fit. Raise limits.memoryBytesMax if a node's sessions have more than 100,000 partitions in total."
  },
  "deferred-segment-check": {
    level: 9,
    description:
      "A node with more than 1,000 segments checks their files after its start, even if it has the only copy of some data. A missing or truncated segment then raises an alarm and fails reads, instead of stopping the start."
  },
  "early-uploads": {
    level: 10,
    description:
      "A node uploads to S3 early while an idempotent librdkafka producer waits for five partitions. That producer is faster, but the appends can take five times as many requests."
  },
  "promoted-connector-topics": {
    level: 10,
    description:
      "A topic connector.* that a release before 0.9.0 has mirrored from EffectMQ and promoted needs an ACL rule, because it may hold a connector's messages."
  },
  "unset-broker-configs": {
    level: 10,
    description:
      "Kafka's broker configs broker.rack, log.retention.ms and log.roll.ms are null unless they are set. The defaults are then shown as log.retention.hours and log.roll.hours."
  },
  "own-topic-rules": {
    level: 11,
    description:
      "A rule that writes only topics of its own site runs, although the source of a mirror has the same rule, unless a job of the source reads those topics. It begins with the records that it has not read."
  },
  "end-of-downgrades": {
    level: 11,
    description: "Nodes can no longer go back to release 0.9.0, except with a backup from before the level was raised."
  },
  "shared-backlogs": {
    level: 11,
    description:
      "In a cluster, the stored backlog of an MQTT shared subscription goes to its members on other nodes. If one member has a persistent session, the messages for all members are stored."
  },
  "aws-variables": {
    level: 11,
    description:
      "Without --region and --endpoint, effectmq connector parquet follows AWS_REGION, AWS_DEFAULT_REGION, AWS_ENDPOINT_URL_S3 and AWS_ENDPOINT_URL. Existing connectors do not change."
  },
  "connector-options": {
    level: 11,
    description:
      "A Kafka connector can have the logins of a mirror, a Parquet connector can write to Azure, and an Iceberg credential can be a secret without an id. Releases before 0.10.0 cannot run such connectors."
  },
  "azure-storage": {
    level: 11,
    description: "A node can store topics and the tier in Azure Blob Storage, which releases before 0.10.0 cannot read."
  },
  "earlier-defaults": {
    level: 11,
    description:
      "A topic reports the retention and the engine that were the defaults at its creation as defaults, and not as its own configs. AlterConfigs without retention.ms then keeps that retention."
  },
  "compressed-records": {
    level: 11,
    description:
      "The compression.type of a topic also applies to records from MQTT, AMQP, RocketMQ, rules and connectors. Kafka consumers of such a topic need its codec."
  }
} satisfies Readonly<Record<string, Change>>

export type ChangeName = keyof typeof changesByName

/** In the order of their levels. The names are part of the admin API. */
export const changes: Readonly<Record<ChangeName, Change>> = changesByName
