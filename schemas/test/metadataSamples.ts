/** One of everything whose bytes are frozen, in the order of the golden files. */
import * as Errors from "../src/metadata/MetadataError.js"
import type { MetadataError } from "../src/metadata/MetadataError.js"
import type { AmqpDefinition } from "../src/metadata/AmqpDefinition.js"
import type { MetadataCommand } from "../src/metadata/MetadataCommand.js"
import type { MetadataEvent } from "../src/metadata/MetadataEvent.js"

const shardGroup = {
  groupId: 1001,
  revision: 4,
  epoch: 2,
  owner: 7,
  primary: 2,
  incarnation: "a1",
  isOpen: true,
  isNew: false,
  isDedicated: false,
  replicas: [1, 2, 3],
  inSync: [2, 3],
  target: [2, 3, 4],
  broker: 7,
  copies: 3,
  history: "s1"
}
const location = { nodeId: 100002, host: "h", rack: "r", processOf: 2, groups: 1, replicas: 3, isDraining: false }

const atMs = 1_790_000_000_123
const tenant = "default"
const scram = {
  salt: "W22ZaJ0SNY7soEsUEjb6gQ==",
  iterations: 4096,
  storedKey: "WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=",
  serverKey: "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="
}
const passwordHash = "$scrypt$ln=14,r=8,p=1$c2FsdHNhbHQ$aGFzaGhhc2g"
const node = {
  nodeId: 1,
  name: "node-1",
  version: "0.1.0",
  addresses: [{ listener: "mqtt.tcp", host: "127.0.0.1", port: 1883 }],
  roles: ["meta", "broker"] as const
}
const quota = {
  connectionsMax: 100,
  publishMessagesPerSecondMax: 1000,
  publishBytesPerSecondMax: 1_000_000,
  subscriptionsMax: 50
}
const config = { partitions: 3, cleanup: "delete", durability: "fsync" } as const
const limitedConfig = { ...config, retentionMs: 86_400_000, retentionBytes: 1_073_741_824, mqttFilter: "sensors/+/ä/#" } as const
const settings = [
  { key: "max.message.bytes", value: "2097152" },
  { key: "message.timestamp.type", value: "LogAppendTime" }
]
const rule = {
  tenant,
  id: "own",
  position: -1,
  effect: "allow",
  who: { user: "ann", clientId: "c1", address: "10.0.0.0/8" },
  action: "publish",
  retain: false,
  filter: "clients/%c/%u/#"
} as const
const ban = { tenant, kind: "pattern", value: "bot-*", reason: "noise", by: "admin", untilMs: atMs + 60_000 } as const

const nameRule = {
  tenant,
  id: "n",
  position: 5,
  effect: "allow",
  who: {},
  action: "configure",
  filter: "#",
  names: "^app-"
} as const
const keyRule = { ...nameRule, action: "publish", keys: "^{username}" } as const
const definitions: ReadonlyArray<AmqpDefinition> = [
  { kind: "exchange", name: "jobs", type: "topic", autoDelete: false, internal: false, arguments: "" },
  { kind: "queue", name: "orders", autoDelete: false, arguments: "AAAAEQx4LW1heC1sZW5ndGhJAAAACg==" },
  { kind: "binding", source: "jobs", destinationKind: "queue", destination: "orders", routingKey: "a.#", arguments: "" },
  { kind: "policy", name: "ttl", pattern: "^a", appliesTo: "queues", priority: -1, definition: "" }
]

const scram512 = { ...scram, storedKey: `${"A".repeat(86)}==`, serverKey: `${"Q".repeat(86)}==` }
const operatorPolicy: AmqpDefinition = {
  kind: "operator-policy",
  name: "cap",
  pattern: "",
  appliesTo: "all",
  priority: 0,
  definition: "AAAAEAptYXgtbGVuZ3RoSQAAAAo="
}

const kafkaRule = {
  tenant,
  id: "k",
  position: 10,
  effect: "allow",
  who: {},
  action: "configure",
  filter: "app-",
  prefix: true,
  operation: "delete"
} as const
const configs = {
  tenant,
  kind: "group",
  name: "billing",
  values: [{ key: "share.auto.offset.reset", value: "earliest" }]
} as const

export const events: ReadonlyArray<MetadataEvent> = [
  { _tag: "ClusterCreated", clusterId: "Qn3xkq9dS5-XqYl1h5o0dA", createdAtMs: atMs },
  { _tag: "NodeRegistered", ...node, registeredAtMs: atMs },
  { _tag: "TenantCreated", tenant, quota: {}, createdAtMs: atMs },
  { _tag: "TenantCreated", tenant: "acme", quota, createdAtMs: atMs },
  { _tag: "TenantConfigured", tenant: "acme", quota: { connectionsMax: 0 } },
  { _tag: "TenantDeleted", tenant: "acme" },
  { _tag: "TopicCreated", tenant, name: "orders", topicId: 7, engine: "memory", ...config, createdAtMs: atMs },
  { _tag: "TopicCreated", tenant, name: "sensors", topicId: 9, engine: "file", ...limitedConfig, createdAtMs: atMs },
  { _tag: "TopicConfigured", tenant, name: "sensors", ...limitedConfig, cleanup: "compact", durability: "os" },
  { _tag: "TopicDeleted", tenant, name: "sensors" },
  { _tag: "UserPut", tenant, name: "ann", passwordHash, scram, superuser: true, updatedAtMs: atMs },
  { _tag: "UserPut", tenant, name: 'bö "b', superuser: false, updatedAtMs: atMs },
  { _tag: "UserDeleted", tenant, name: "ann" },
  { _tag: "AclPut", ...rule },
  { _tag: "AclPut", tenant, id: "all", position: 10, effect: "deny", who: {}, action: "all", filter: "#" },
  { _tag: "AclDeleted", tenant, id: "own" },
  { _tag: "AclDefaultSet", tenant, effect: "deny" },
  { _tag: "AclDefaultSet", tenant },
  { _tag: "BanPut", ...ban, createdAtMs: atMs },
  { _tag: "BanPut", tenant, kind: "address", value: "::1", reason: "", by: "", createdAtMs: atMs },
  { _tag: "BanDeleted", tenant, kind: "pattern", value: "bot-*" },
  { _tag: "ConfigSet", key: "mqtt.retained.max", value: 1_000_000 },
  { _tag: "ConfigSet", key: "mqtt.motd", value: "hi\n" },
  { _tag: "ConfigSet", key: "mqtt.retained.enabled", value: false },
  { _tag: "ConfigUnset", key: "mqtt.motd" },
  { _tag: "CommandApplied", commandId: "c-1", command: "DeleteTopic", reply: { version: 12 } },
  { _tag: "CommandApplied", commandId: "c-2", command: "PutUser", reply: { version: 13, created: true } },
  { _tag: "CommandApplied", commandId: "c-3", command: "CreateTopic", reply: { version: 15, topicId: 14 } }
]

/** Kinds and forms that came after the first ones were frozen. */
export const laterEvents: ReadonlyArray<MetadataEvent> = [
  { _tag: "NodeRegistered", ...node, storeId: "9f3c", rpcAddress: "10.0.0.1:7400", registeredAtMs: atMs },
  { _tag: "NodeRegistered", ...node, rpcAddress: "[::1]:7400", registeredAtMs: atMs },
  { _tag: "NodeFenced", nodeId: 2, fencedAtMs: atMs },
  { _tag: "NodeUnfenced", nodeId: 2 },
  { _tag: "NodeUnregistered", nodeId: 2 },
  { _tag: "TopicCreated", tenant, name: "events", topicId: 11, engine: "file", ...config, settings, createdAtMs: atMs },
  { _tag: "TopicConfigured", tenant, name: "events", ...config, cleanup: "compact,delete" },
  ...definitions.map((definition) => ({ _tag: "AmqpPut" as const, tenant, definition })),
  { _tag: "AmqpDeleted", tenant, key: "queue/orders" },
  { _tag: "AclPut", ...nameRule },
  { _tag: "TopicCreated", tenant, name: "logs", topicId: 12, engine: "rocksdb", ...config, createdAtMs: atMs },
  { _tag: "UserPut", tenant, name: "ann", passwordHash, scram, scram512, superuser: false, updatedAtMs: atMs },
  { _tag: "AmqpPut", tenant, definition: operatorPolicy },
  { _tag: "TopicConfigured", tenant, name: "logs", ...config, engine: "file", formerEngines: ["rocksdb"] },
  { _tag: "TopicCreated", tenant, name: "l", topicId: 13, engine: "file", formerEngines: ["s3"], ...config, createdAtMs: atMs },
  { _tag: "TopicCreated", tenant, name: "spread", topicId: 12, engine: "file", ...config, owners: [1, 2, 0], createdAtMs: atMs },
  { _tag: "TopicConfigured", tenant, name: "spread", ...config, settings, owners: [1, 2, 3] },
  { _tag: "UserPut", tenant, name: "ann", passwordHash, superuser: false, role: "operator", updatedAtMs: atMs },
  {
    _tag: "TopicCreated",
    tenant,
    name: "taken",
    topicId: 14,
    engine: "s3",
    ...config,
    owners: [1, 2, 1],
    leaderEpochs: [0, 0, 1],
    createdAtMs: atMs
  },
  { _tag: "TopicConfigured", tenant, name: "taken", ...config, owners: [2, 2, 2], leaderEpochs: [1, 0, 2] },
  { _tag: "AclPut", ...keyRule },
  { _tag: "TenantCreated", tenant, quota: {}, defaultQueueType: "quorum", createdAtMs: atMs },
  { _tag: "TenantConfigured", tenant, quota: {}, defaultQueueType: "classic" },
  { _tag: "NodeLocated", ...location },
  { _tag: "GroupPut", ...shardGroup },
  {
    _tag: "NodeRegistered",
    nodeId: 7,
    name: "b",
    version: "0.6.0",
    addresses: [],
    roles: ["broker"],
    isStoreless: true,
    registeredAtMs: atMs
  },
  {
    _tag: "TopicConfigured",
    tenant,
    name: "t",
    partitions: 1,
    cleanup: "delete",
    durability: "fsync",
    replicas: 2,
    owners: [1001]
  },
  { _tag: "AclPut", ...kafkaRule },
  { _tag: "ConfigsPut", ...configs },
  { _tag: "DefinitionPut", tenant, kind: "role", name: "ops", revision: 41, value: '{"members":["ann"]}' },
  { _tag: "DefinitionDeleted", tenant, kind: "role", name: "ops" },
  {
    _tag: "PartitionPlaced",
    tenant,
    name: "t",
    partition: 1,
    owner: 4,
    epochOffset: 3,
    copies: [{ partition: 1, groupId: 9, from: 4, sealedAt: 40 }],
    replicas: 2
  },
  { _tag: "AmqpPut", tenant, definition: { kind: "queue", name: "jobs", autoDelete: true, arguments: "", id: 42 } }
]

const stamp = { commandId: "3f0c5a52-5a0e-4a39-9a5b-2f6b0d4b8d11", atMs }

export const commands: ReadonlyArray<MetadataCommand> = [
  { _tag: "CreateCluster", ...stamp, clusterId: "Qn3xkq9dS5-XqYl1h5o0dA" },
  { _tag: "RegisterNode", ...stamp, ...node },
  { _tag: "CreateTenant", ...stamp, tenant: "acme", quota },
  { _tag: "ConfigureTenant", ...stamp, tenant: "acme", quota: {} },
  { _tag: "DeleteTenant", ...stamp, tenant: "acme" },
  { _tag: "CreateTopic", ...stamp, tenant, name: "orders" },
  { _tag: "CreateTopic", ...stamp, tenant, name: "sensors", engine: "file", ...limitedConfig },
  { _tag: "ConfigureTopic", ...stamp, tenant, name: "sensors", partitions: 4, retentionMs: null, mqttFilter: "a/#" },
  { _tag: "DeleteTopic", ...stamp, tenant, name: "sensors" },
  { _tag: "PutUser", ...stamp, tenant, name: "ann", passwordHash, scram, superuser: true },
  { _tag: "DeleteUser", ...stamp, tenant, name: "ann" },
  { _tag: "PutAcl", ...stamp, ...rule },
  { _tag: "DeleteAcl", ...stamp, tenant, id: "own" },
  { _tag: "SetAclDefault", ...stamp, tenant, effect: "allow" },
  { _tag: "PutBan", ...stamp, ...ban },
  { _tag: "DeleteBan", ...stamp, tenant, kind: "clientId", value: "c1" },
  { _tag: "SetConfig", ...stamp, key: "mqtt.retained.max", value: 0.5 },
  { _tag: "UnsetConfig", ...stamp, key: "mqtt.retained.max" }
]

export const laterCommands: ReadonlyArray<MetadataCommand> = [
  { _tag: "RegisterNode", ...stamp, ...node, storeId: "9f3c", rpcAddress: "10.0.0.1:7400" },
  { _tag: "FenceNode", ...stamp, nodeId: 2 },
  { _tag: "UnfenceNode", ...stamp, nodeId: 2 },
  { _tag: "UnregisterNode", ...stamp, nodeId: 2 },
  { _tag: "CreateTopic", ...stamp, tenant, name: "events", settings },
  { _tag: "ConfigureTopic", ...stamp, tenant, name: "events", cleanup: "compact,delete", settings: [] },
  { _tag: "PutUser", ...stamp, tenant, name: "ann", passwordHash, superuser: false, replacing: null },
  { _tag: "PutUser", ...stamp, tenant, name: "ann", superuser: false, replacing: passwordHash },
  { _tag: "ChangeAmqp", ...stamp, tenant, put: definitions, deleted: ["exchange/old"] },
  { _tag: "PutAcl", ...stamp, ...nameRule },
  { _tag: "CreateTopic", ...stamp, tenant, name: "logs", engine: "rocksdb" },
  { _tag: "PutUser", ...stamp, tenant, name: "ann", passwordHash, scram, scram512, superuser: false },
  { _tag: "ChangeAmqp", ...stamp, tenant, put: [operatorPolicy], deleted: ["operator-policy/old"] },
  { _tag: "ConfigureTopic", ...stamp, tenant, name: "logs", engine: "file" },
  { _tag: "CreateTopic", ...stamp, tenant, name: "spread", partitions: 2, owners: [3, 1] },
  { _tag: "ConfigureTopic", ...stamp, tenant, name: "spread", partitions: 3, owners: [2] },
  { _tag: "PlaceTopic", ...stamp, tenant, name: "spread" },
  { _tag: "PlaceTopic", ...stamp, tenant, name: "spread", nodeId: 2, partitions: [0, 2] },
  { _tag: "PutUser", ...stamp, tenant, name: "ann", passwordHash, superuser: false, role: "viewer" },
  { _tag: "PutAcl", ...stamp, ...keyRule },
  { _tag: "CreateTenant", ...stamp, tenant, quota: {}, defaultQueueType: "quorum" },
  { _tag: "ConfigureTenant", ...stamp, tenant, quota: {}, defaultQueueType: "classic" },
  { _tag: "ChangeGroups", ...stamp, groups: [shardGroup], locations: [location] },
  { _tag: "CreateTopic", ...stamp, tenant, name: "t", replicas: 2, assignment: [[2, 1]] },
  { _tag: "PutAcl", ...stamp, ...kafkaRule },
  { _tag: "ChangeConfigs", ...stamp, ...configs, removed: ["share.isolation.level"] },
  {
    _tag: "ChangeDefinitions",
    ...stamp,
    tenant,
    writes: [
      { kind: "role", name: "ops", value: "{}" },
      { kind: "role", name: "old", value: null }
    ],
    conditions: [{ kind: "role", name: "ops", revision: 0 }],
    quotas: [{ kind: "role", countMax: 10, lengthMax: 1000 }]
  },
  { _tag: "MovePartition", ...stamp, tenant, name: "t", topicId: 7, partition: 1, replicas: [2, 3] },
  {
    _tag: "AdvanceMove",
    ...stamp,
    tenant,
    name: "t",
    topicId: 7,
    partition: 1,
    groupId: 9,
    epoch: 2,
    step: "finish",
    sealedAt: 40,
    engine: "file"
  },
  { _tag: "PutAcl", ...stamp, ...kafkaRule, placement: "first" },
  {
    _tag: "ChangeAccounts",
    ...stamp,
    steps: [
      { _tag: "PutAcl", ...keyRule },
      { _tag: "PutUser", tenant, name: "ann", passwordHash, superuser: false },
      { _tag: "DeleteUser", tenant, name: "bob" },
      { _tag: "DeleteAcl", tenant, id: "old" }
    ],
    preconditions: [{ part: "user-rules", tenant, name: "ann", fingerprint: "AbC" }]
  },
  { _tag: "ChangeAmqp", ...stamp, tenant, put: [], deleted: ["queue/jobs"], expected: [{ key: "queue/jobs", id: "42" }] },
  { _tag: "ConfigureTopic", ...stamp, tenant, name: "t", topicId: 11, partitions: 2 }
]

export const errors: ReadonlyArray<MetadataError> = [
  new Errors.InvalidField({ field: "name", value: "a b", reason: "no spaces" }),
  new Errors.ClusterExists({ clusterId: "x" }),
  new Errors.TenantExists({ tenant }),
  new Errors.UnknownTenant({ tenant: "acme" }),
  new Errors.TenantInUse({ tenant, reason: "it always exists" }),
  new Errors.TopicExists({ tenant, name: "orders" }),
  new Errors.UnknownTopic({ tenant, name: "orders" }),
  new Errors.InvalidTopic({ name: "orders", reason: "it has 3 partitions" }),
  new Errors.UnknownUser({ tenant, name: "ann" }),
  new Errors.UnknownAcl({ tenant, id: "own" }),
  new Errors.UnknownBan({ tenant, kind: "user", value: "ann" }),
  new Errors.UnknownConfig({ key: "k" }),
  new Errors.LimitReached({ what: "topics", max: 100_000 }),
  new Errors.CommandIdReused({ commandId: "c-1", command: "PutUser" }),
  new Errors.MetadataUnavailable({ reason: "full", message: "no space" })
]

export const laterErrors: ReadonlyArray<MetadataError> = [
  new Errors.UnknownNode({ nodeId: 2 }),
  new Errors.NodeIdTaken({ nodeId: 2, storeId: "9f3c" }),
  new Errors.InvalidMembership({ nodeId: 2, reason: "it is the last voter" }),
  new Errors.MetadataUnavailable({ reason: "no-leader", message: "nobody leads" }),
  new Errors.MetadataUnavailable({ reason: "busy", message: "another change is under way" }),
  new Errors.MetadataUnavailable({ reason: "unknown", message: "the leader was lost" }),
  new Errors.MetadataUnavailable({ reason: "timeout", message: "no answer in time" }),
  new Errors.UpgradeNeeded({ release: "0.3.0", nodeId: 2, version: "0.2.0" }),
  new Errors.UserChanged({ tenant, name: "ann", exists: true }),
  new Errors.DefinitionChanged({ tenant, kind: "role", name: "ops", revision: 41 })
]
