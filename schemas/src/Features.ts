/**
 * The abilities that a node may rely on only once its peers have them, each with the first version that has it. `Version.ts` explains the
 * versions that were never released. The forms of metadata events have their own table, in `metadata/Forms.ts`.
 */
import { isAtLeast } from "./Version.js"

const versionByFeature = {
  /** The partitions of a topic are spread over the nodes. */
  "shared-partitions": "0.4.0",
  /** Users have secrets for SCRAM-SHA-512. */
  "scram-512": "0.4.0",
  /** The metadata count the leader epochs of partitions. */
  "leader-epochs": "0.4.1",
  /** The metadata have shard groups. */
  "shard-groups": "0.6.0",
  /** The metadata have definitions, such as connectors and the compatibility level. */
  definitions: "0.6.0",
  /** An AMQP binding records the users who made it. */
  binders: "0.6.0",
  /** A node can check device secrets. */
  "device-secrets": "0.6.0",
  /** A node takes part in Kafka transactions. */
  transactions: "0.6.0",
  /** A node coordinates share groups and groups of Kafka's consumer protocol. */
  "modern-groups": "0.6.0",
  /** Nodes share connections, routes and client ids, as ADR 19 describes. */
  "scale-out": "0.6.1",
  /** A node knows the connector types `postgres` and `kafka`, and batched webhooks. */
  "database-connectors": "0.6.1",
  /** A node answers `LoadRpcs`. */
  "load-calls": "0.6.1",
  /** A node answers `Fetch` of `PartitionRpcs`. */
  "partition-fetch": "0.6.1",
  /** The leader renews the secrets of a user's accounts in all tenants together. */
  "joint-renewal": "0.6.1",
  /** A node answers `BackupRpcs`, so it can be captured together with other nodes. */
  "backup-calls": "0.7.0",
  /** A node can take over a partition whose batches were merged into shared objects. */
  "shared-objects": "0.7.1",
  /** A node records each opening of a partition. */
  "recorded-openings": "0.7.1",
  /** A node opens the partitions of a group that may have lost records with a fork of their history. */
  "forks-after-loss": "0.7.1",
  /** The metadata record the deletion of a topic in an object store. */
  "deleted-topics": "0.7.1",
  /** A node can rebuild its copy of the metadata from the other nodes. */
  "metadata-rebuild": "0.7.1",
  /** The positions of rules and connectors have checksums. */
  "position-checksums": "0.7.1",
  /** A connector that copies a Kafka topic divides the partitions among the shard groups. */
  "divided-copies": "0.7.1",
  /** A node keeps mirrored topics read-only. */
  "cluster-mirrors": "0.7.1",
  /** A node knows a webhook's `documentId` and `tombstones`, and a shovel's `attemptsMax`. */
  "connector-deletions": "0.7.1",
  /** A node writes to a connector's Iceberg table. An earlier one would write plain files. */
  iceberg: "0.7.1",
  /** One event deletes a tenant with all its contents. */
  "tenant-contents": "0.7.1",
  /** Every durable exchange and queue has an id. */
  "amqp-ids": "0.7.1",
  /** A node answers `EndsOfMany` of `PartitionRpcs`. */
  "ends-of-many": "0.7.1",
  /** A node answers `TicketRpcs`. */
  "ticket-calls": "0.7.1",
  /** One command changes an account together with its ACL rules. */
  "change-accounts": "0.7.1",
  /** The limits of the metadata are settings. */
  "configured-limits": "0.7.1",
  /** A node accepts a producer's retry within a merged entry. An earlier one refuses it as out of order. */
  "merged-batches": "0.8.1",
  /** A shard group's state of its peers has the keys `will/`. */
  "will-records": "0.8.1",
  /** Connected MQTT sessions move with their shard group. */
  handover: "0.9.0",
  /** A shard group that has missed a tenant's deletion removes its copies, so the other groups need not keep the tenant's shards. */
  "tenant-removal": "0.9.0",
  /** The mirror of a virtual host outlives its home. */
  "lasting-mirrors": "0.9.0",
  /** A node passes on a list of queues that lacks counts. */
  "optional-counts": "0.9.0",
  /** A mirror can log in with IAM, and can send SASL extensions. */
  "cloud-logins": "0.9.0",
  /** A mirror asks for the rules and connectors of its source. */
  "source-jobs": "0.9.0",
  /** A connector can use the node's role, and credentials or a location from its catalog. */
  "connector-roles": "0.9.0",
  /** A committer answers `CommitParts` of `IcebergRpcs`. */
  "iceberg-parts": "0.9.0",
  /** A partition's leader gives its watermarks to a replica that serves consumers. */
  "follower-fetch": "0.9.0",
  /** The consumers of a node keep their deliveries and their position when a queue gets a new owner. */
  "lasting-consumers": "0.10.0",
  /** A shard group gives a transferred message only to its shared subscription. */
  "shared-transfers": "0.10.0",
  /** A connected MQTT session moves with its unacknowledged messages. */
  "carried-deliveries": "0.10.0",
  /** A node answers `FinishForwarding` of `KafkaForwardRpcs`. */
  "forward-barrier": "0.10.0"
} as const

export type Feature = keyof typeof versionByFeature

export interface VersionedNodes {
  readonly nodesById: { readonly size: number; values(): Iterable<{ readonly version: string }> }
}

export const versionOf = (feature: Feature): string => versionByFeature[feature]

export const versionHas = (version: string, feature: Feature): boolean => isAtLeast(version, versionOf(feature))

/** Whether every registered node has the feature, including those that are down. A single node has all features of its own software. */
export const clusterHas = ({ nodesById }: VersionedNodes, feature: Feature): boolean =>
  nodesById.size < 2 || [...nodesById.values()].every(({ version }) => versionHas(version, feature))
