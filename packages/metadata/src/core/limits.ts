/**
 * How much metadata a cluster can hold: the image is in every node's memory, and its snapshot is written whole.
 */
export const limits = {
  /** A node accepts at most 1,024 links from other nodes. */
  nodesMax: 1_000,
  /** This is a default. See `ConfiguredLimits`. */
  groupsMax: 10_000,
  /** For topics that choose their replicas. Each costs its owner memory. This is a default. */
  dedicatedGroupsPerNodeMax: 16,
  /** More replicas would slow down every write, and seven already survive the loss of three. */
  replicasMax: 7,
  /** A default: see `ConfiguredLimits`. */
  tenantsMax: 10_000,
  /** This is the default limit for one tenant. See `ConfiguredLimits` and `TenantShare`. */
  topicsMax: 100_000,
  /** This is a default. See `ConfiguredLimits`. */
  partitionsPerTopicMax: 1_024,
  /** Mirrors exchange the offsets and histories of all partitions of a topic in one Kafka string, which holds 32,767 bytes. */
  partitionsPerMirroredTopicMax: 1_024,
  /** This is more than the number of topic configs that the broker knows. */
  settingsPerTopicMax: 64,
  /** Engines that a topic was in before, and may still be moved from. */
  formerEnginesMax: 16,
  /** The default limit on the users of one tenant. See `TenantShare` and `ConfiguredLimits`. */
  usersMax: 1_000_000,
  /** A default: see `ConfiguredLimits`. */
  aclRulesPerTenantMax: 100_000,
  /** This is the default limit for one tenant. See `ConfiguredLimits` and `TenantShare`. */
  bansMax: 100_000,
  /** Durable exchanges, queues, bindings and policies of one tenant, at most: see `TenantShare`. A default, too. */
  amqpDefinitionsMax: 1_200_000,
  /** Limits the arguments of one such object as text. It is stored in one entry of the log, and in the memory of every node. */
  amqpArgumentsLengthMax: 65_536,
  /** This is the default limit on one tenant's Kafka quotas and groups with configs. See `TenantShare`. */
  configsMax: 200_000,
  /** Of all kinds and tenants together, and the characters of their names and values. A tenant has its `TenantShare`, and limits for each kind. */
  definitionsMax: 1_000_000,
  definitionsLengthMax: 256 * 1024 * 1024,
  /** The default limit on the users and groups of one tenant that have grants of roles. */
  granteesMax: 100_000,
  /** These are the default limits on one tenant's definitions of each kind. */
  rolesMax: 10_000,
  sqlRulesMax: 10_000,
  connectorsMax: 1000,
  schemasMax: 100_000,
  schemaBindingsMax: 10_000,
  accessKeysMax: 100_000,
  sealedDestinationsMax: 10_000,
  mirrorsMax: 16,
  mirroredTopicsMax: 100_000,
  rocketMqGroupsMax: 100_000,
  amqpUserSettingsMax: 100_000,
  amqpParametersMax: 1000,
  /** This is the default limit on the deletions that are tracked for an object store. */
  deletedTopicsMax: 10_000,

  configKeysMax: 10_000,
  addressesPerNodeMax: 64,
  commandIdLengthMax: 128,
  /** Of ids, reasons and other short text. */
  textLengthMax: 1_024,
  /** Of a topic filter, in UTF-8 bytes [MQTT-4.7.3-3]. */
  filterBytesMax: 65_535,
  configValueLengthMax: 65_536,
  /** Cleared away by one command. */
  expiredBansPerCommandMax: 1_000,
  /** With more than these, expired bans are looked for with one of so many new ones. */
  bansPerLook: 64
} as const
