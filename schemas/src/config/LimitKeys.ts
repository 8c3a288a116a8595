/**
 * Keys of limits on clients. 0 is no limit wherever it is allowed.
 */
import { integer } from "./Key.js"

const rate = (doc: string, unit: string, fallback = 0) =>
  integer({ fallback, min: 0, max: 1_000_000_000, unit, doc: `${doc}. 0 means no limit.` })

const metadataCount = (doc: string, fallback: number, max: number, min = 1) =>
  integer({
    fallback,
    min,
    max,
    doc: `${doc}. The value on the metadata leader applies.`
  })

/** The broker's own work depends on this room, so the limit cannot be set below its default. */
const raisable = (doc: string, fallback: number, max: number) => metadataCount(doc, fallback, max, fallback)

/** The highest value of `limits.partitionsPerTopicMax`. A node handles all partitions of a changed topic in one turn of its event loop. */
export const partitionsPerTopicCeiling = 5000

export const limitKeys = {
  "limits.connectionsMax": integer({
    fallback: 100_000,
    min: 1,
    max: 10_000_000,
    doc: "Maximum number of connections, over all protocols."
  }),
  "limits.connectionsPerAddressMax": rate("Maximum number of connections from one address", ""),
  "limits.connectionsPerSecond": rate("Maximum number of new connections per second on one listener", "per second"),
  "limits.memoryBytesMax": integer({
    fallback: 0,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Maximum memory for incomplete requests, decompression and unsent responses, over all protocols. 0 means 256 MiB, or more if a protocol's own limits require it."
  }),
  "limits.tenantsMax": metadataCount("Maximum number of tenants in the cluster", 10_000, 100_000),
  "limits.partitionsPerTopicMax": raisable("Maximum number of partitions of a topic", 1024, partitionsPerTopicCeiling),
  "limits.shardGroupsMax": raisable("Maximum number of shard groups in the cluster", 10_000, 100_000),
  "limits.dedicatedGroupsPerNodeMax": raisable(
    "Maximum number of shard groups for topics that choose their replicas, for each node that stores data. Manual replica assignments can use 7 fewer",
    16,
    256
  ),
  "limits.amqpUserSettingsMax": metadataCount(
    "Maximum number of users with RabbitMQ tags, and likewise of users with RabbitMQ limits",
    100_000,
    1_000_000
  ),
  "limits.amqpParametersMax": metadataCount("Maximum number of RabbitMQ global parameters", 1000, 10_000),
  "limits.deletedTopicsMax": integer({
    fallback: 10_000,
    min: 10_000,
    max: 200_000,
    doc: "Maximum number of deleted topics whose removal from an object store is tracked, each for about ten minutes. Further topics are still deleted, but their objects remain if a node stops while it removes them. The value on the metadata leader applies."
  }),
  "limits.rules.outputBytesMax": integer({
    fallback: 64 * 1024 * 1024,
    min: 1,
    max: 2 ** 32,
    unit: "bytes",
    doc: "Maximum size of the pending outputs of one SQL rule on one node. Publishers are throttled at a quarter of it, and refused beyond it."
  }),
  "limits.rules.eventBytesMax": integer({
    fallback: 32 * 1024 * 1024,
    min: 1,
    max: 2 ** 32,
    unit: "bytes",
    doc: "Maximum size of a tenant's pending events of messages for SQL rules, and likewise of its events of clients. Further events are dropped and counted as `skipped`, and the rule's status names this setting."
  }),
  "limits.client.messagesPerSecond": rate("Maximum number of publishes per second by one client", "per second"),
  "limits.client.bytesPerSecond": rate("Maximum bytes per second received from one client", "bytes per second"),
  "limits.tenant.usersMax": integer({
    fallback: 1_000_000,
    min: 1,
    max: 5_000_000,
    doc: "Maximum number of users of a tenant, including devices. The value on the metadata leader applies."
  }),
  "limits.tenant.aclRulesMax": integer({
    fallback: 100_000,
    min: 1,
    max: 1_000_000,
    doc: "Maximum number of ACL rules of a tenant. The value on the metadata leader applies."
  }),
  "limits.tenant.amqpDefinitionsMax": integer({
    fallback: 1_200_000,
    min: 1,
    max: 10_000_000,
    doc: "Maximum number of durable exchanges, queues, bindings and policies of a virtual host, less half of those of all other virtual hosts. The value on the metadata leader applies."
  }),
  "limits.tenant.topicsMax": metadataCount("Maximum number of stored topics of a tenant", 100_000, 1_000_000),
  "limits.tenant.bansMax": metadataCount("Maximum number of bans of a tenant", 100_000, 1_000_000),
  "limits.tenant.kafkaConfigsMax": metadataCount(
    "Maximum number of Kafka quotas and groups with configs of a tenant",
    200_000,
    2_000_000
  ),
  "limits.tenant.granteesMax": metadataCount(
    "Maximum number of users and user groups of a tenant that have grants of roles",
    100_000,
    2_000_000
  ),
  "limits.tenant.definitionsMax": metadataCount(
    "Maximum number of roles, grantees, access keys, schemas, SQL rules, connectors and similar entries of a tenant, in total",
    500_000,
    5_000_000
  ),
  "limits.tenant.rolesMax": metadataCount("Maximum number of access roles of a tenant", 10_000, 100_000),
  "limits.tenant.sqlRulesMax": metadataCount("Maximum number of SQL rules of a tenant", 10_000, 100_000),
  "limits.tenant.connectorsMax": metadataCount("Maximum number of connectors of a tenant", 1000, 10_000),
  "limits.tenant.schemasMax": metadataCount(
    "Maximum number of schemas of a tenant, and likewise of its subjects",
    100_000,
    1_000_000
  ),
  "limits.tenant.schemaBindingsMax": metadataCount("Maximum number of schema bindings of a tenant", 10_000, 100_000),
  "limits.tenant.accessKeysMax": metadataCount("Maximum number of RocketMQ access keys of a tenant", 100_000, 1_000_000),
  "limits.tenant.rocketMqGroupsMax": metadataCount(
    "Maximum number of RocketMQ consumer groups with settings of a tenant",
    100_000,
    1_000_000
  ),
  "limits.tenant.sealedDestinationsMax": metadataCount(
    "Maximum number of sealed topics, filters and exchanges of a tenant",
    10_000,
    100_000
  ),
  "limits.tenant.mirrorsMax": metadataCount("Maximum number of cluster mirrors of a tenant", 16, 128),
  "limits.tenant.mirroredTopicsMax": raisable(
    "Approximate maximum number of mirrored topics of a tenant, where every four partitions count as one more topic. Raise `limits.tenant.definitionsLengthMax` in proportion",
    100_000,
    400_000
  ),
  "limits.tenant.definitionsLengthMax": raisable(
    "Maximum number of characters in the entries that `limits.tenant.definitionsMax` counts",
    128 * 1024 * 1024,
    512 * 1024 * 1024
  ),
  "limits.tenant.messagesPerSecond": rate("Maximum number of publishes per second by all clients of a tenant", "per second"),
  "limits.tenant.bytesPerSecond": rate("Maximum bytes per second received from all clients of a tenant", "bytes per second")
}
