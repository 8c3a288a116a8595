/**
 * What is measured, with the goal: a factor over RabbitMQ in the same run, or a bound in the case's own unit.
 */
const throughput = (title, factor, more = {}) => ({
  kind: "throughput",
  title,
  unit: "msg/s",
  higherIsBetter: true,
  pairs: 10,
  bodyBytes: 100,
  acks: false,
  confirms: false,
  persistent: false,
  window: 200,
  among: ["effectmq", "rabbitmq"],
  underWayMax: 4000,
  durability: "fsync",
  must: { factor },
  ...more
})

const transientAmong = ["effectmq", "rabbitmq", "bare"]
const synced = { acks: true, confirms: true, persistent: true }
const durable = { ...synced, durability: "os" }
const backlog = { ...durable, window: 2000 }

/** Processor time per message, as a multiple of that of something else in the same run. */
const cost = (title, comparison, bound, more) => ({
  ...throughput(title, 0, more),
  comparison,
  unit: "times the processor time",
  higherIsBetter: false,
  among: ["effectmq"],
  must: { bound }
})

export const cases = {
  transient: throughput("10 publishers, queues and consumers; transient, no confirms, no acks", 15, {
    among: transientAmong,
    must: { factor: 15, ofBare: 0.5 }
  }),
  persistent: throughput("the same, persistent, confirms (window 200), acks (prefetch 200), durability os", 20, durable),
  fsync: throughput("the same with fsync; RabbitMQ without it", 12, synced),
  "one-in-flight": throughput("100 pairs with fsync, one unconfirmed message and a prefetch of 1", 10, {
    ...synced,
    pairs: 100,
    window: 1,
    underWayMax: 10
  }),
  ids: throughput("as `persistent`, each message with an id of its own", 20, { ...durable, hasIds: true }),
  one: throughput("one queue, one publisher, one consumer, transient", 10, { pairs: 1, among: transientAmong }),
  "fan-out": throughput("fan-out to 50 queues, transient", 10, { pairs: 1, copies: 50, underWayMax: 1000 }),
  large: throughput("10 pairs, bodies of 4 KiB, transient", 10, {
    bodyBytes: 4096,
    underWayMax: 1000,
    among: transientAmong
  }),
  drain: {
    ...throughput(
      "drain a million messages (RabbitMQ: 200,000) while publishing goes on; confirms and prefetch of 2,000",
      10,
      backlog
    ),
    must: { factor: 10, publishingKept: 2 / 3 },
    kind: "backlog",
    drain: true,
    count: 1_000_000,
    // A million takes it minutes.
    byPeer: { rabbitmq: { count: 200_000 } },
    runsMax: 1
  },
  remote: cost("as `persistent`, queues on another node against local ones; all nodes count", "remote", 3, durable),
  "remote-transient": cost("the same as `transient`", "remote", 3),
  before: cost("`persistent` against the build of `--before`", "before", 1, durable),
  "before-transient": cost("the same as `transient`", "before", 1),
  latency: {
    ...throughput("p99 at 5,000 messages a second, persistent, confirmed, fsync", 0.2, synced),
    kind: "latency",
    unit: "ms",
    higherIsBetter: false,
    warmUpMs: 4000,
    rate: 5000
  },
  waiting: {
    ...throughput("more memory with ten million waiting messages", 0, backlog),
    kind: "backlog",
    unit: "MiB",
    higherIsBetter: false,
    count: 10_000_000,
    among: ["effectmq"],
    runsMax: 1,
    must: { bound: 100 }
  },
  idle: {
    ...throughput("more memory with 10,000 idle queues", 0),
    kind: "idle",
    unit: "MiB",
    higherIsBetter: false,
    count: 10_000,
    among: ["effectmq"],
    runsMax: 1,
    must: { bound: 50 }
  },
  recovery: {
    ...throughput("ready again after kill -9 with both, until the first delivery", 0, backlog),
    kind: "recovery",
    unit: "s",
    higherIsBetter: false,
    count: 10_000_000,
    among: ["effectmq"],
    runsMax: 1,
    must: { bound: 10 }
  }
}
