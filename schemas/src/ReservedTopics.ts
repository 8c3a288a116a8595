/**
 * The topic names under which the broker keeps its own state. Clients may use every other name, also one that begins with `__`.
 *
 * The list is closed, since a user may have taken any name outside it: new internal topics begin with `__effectmq`.
 */
const names: ReadonlySet<string> = new Set([
  "__amqp-barrier",
  "__amqp-settled",
  "__amqp_homes",
  "__consumer_offsets",
  "__delayed",
  "__groups",
  "__mqtt",
  "__peers",
  "__producers",
  "__retained",
  "__sessions",
  "__streams",
  "__tier",
  "__topics"
])

/** Of Kafka's transaction coordinators. */
export const transactionsTopic = "__effectmq_transactions"

/** Of `Consumers` in messaging. Behind the first colon of a key stands the name that gives the record its slot. */
export const cursorsTopic = "__effectmq_cursors"
export const heldTopic = "__effectmq_held"

/** The MQTT topic under which `__delayed` keeps the messages of AMQP's delayed exchanges. */
export const delayedExchangeTopic = "$amqp/delayed"

/** The journal of the tier. */
export const tierTopic = "__tier"

/** A shard group's catalog of its objects in the shared tier. */
export const sharedTierTopic = "__effectmq-tier"

export const auditTopic = "__effectmq_audit"

const queuePrefixes = ["__amqp.", "__amqp-passing."]
const prefixes = ["__effectmq", ...queuePrefixes, "__moving.", "__node-"]

/** RocketMQ's retry and dead-letter topics. They belong to clients, but the broker copies messages of any topic into them. */
export const holdsCopies = (name: string): boolean => name.startsWith(".") && /^\.(RETRY|DLQ)\.[^/]+$/.test(name)

/** Whether the broker reads the topic by key in normal operation, so that an index of its keys is worth its cost. */
export const isReadByKey = (name: string): boolean => name === "__mqtt"

export const isReservedTopic = (name: string): boolean =>
  name.startsWith("__") && (names.has(name) || prefixes.some((prefix) => name.startsWith(prefix)))

/** Whether the topic is reserved for anything but the messages of a queue. The number of such topics does not grow with queues or partitions. */
export const holdsBrokerState = (name: string): boolean =>
  !queuePrefixes.some((prefix) => name.startsWith(prefix)) && isReservedTopic(name)

/** The log of a tenant's messages for persistent MQTT sessions. */
export const logTopic = "__mqtt"

/** The compacted topics of a tenant's space in one shard group. */
export const spaceStateTopics: ReadonlyArray<string> = ["__retained", "__delayed", "__groups", "__streams", "__peers"]
