/**
 * What is measured. `value` of a case is what its table row shows: higher is better for rates, lower for times and memory.
 *
 * `must` is the goal: a factor over Mosquitto, or a bound in the case's own unit. `among` are the peers, where not all; a case that
 * differs little from run to run has fewer (`runsMax`). `warmUpMs` is a second, where nothing else is said.
 */
const throughput = (more) => ({
  kind: "throughput",
  unit: "msg/s",
  higherIsBetter: true,
  publishers: 10,
  subscribers: 10,
  topics: 10,
  qos: 0,
  window: 100,
  payloadBytes: 64,
  shared: false,
  persistent: false,
  groupWindow: 4000,
  chunkMessagesMax: 800,
  ...more
})

const latency = (qos) => ({
  kind: "latency",
  unit: "ms",
  higherIsBetter: false,
  publishers: 10,
  qos,
  payloadBytes: 64,
  rate: 5000,
  // The first seconds of a new broker are reported apart. V8 takes several more to compile all of the path at this rate.
  firstMs: 3000,
  warmUpMs: 6000,
  must: { factor: 1 }
})

const fleet = (clients, messages, bound) => ({
  kind: "fleet",
  title: `${clients.toLocaleString("en-US")} persistent clients with ${messages} messages each return at once, until all are served`,
  unit: "s",
  higherIsBetter: false,
  clients,
  messages,
  among: ["effectmq"],
  runsMax: 3,
  must: { bound }
})

const beside = ["effectmq", "mosquitto", "mosquitto-nodelay", "flashmq"]
const large = { qos: 1, payloadBytes: 1024, groupWindow: 1000, chunkMessagesMax: 64 }

export const cases = {
  "qos0-pairs": throughput({ title: "10 publishers to 10 subscribers, QoS 0", must: { factor: 10 } }),
  "qos1-pairs": throughput({ title: "the same, QoS 1, window 100", qos: 1, groupWindow: 5000, must: { factor: 10 } }),
  "qos1-many": throughput({
    title: "the same with 100 publishers and 100 subscribers",
    qos: 1,
    publishers: 100,
    subscribers: 100,
    topics: 100,
    groupWindow: 500,
    among: beside,
    must: { factor: 10 }
  }),
  "qos1-one-pair": throughput({
    title: "one pair, QoS 1, one message in flight",
    qos: 1,
    publishers: 1,
    subscribers: 1,
    topics: 1,
    window: 1,
    groupWindow: 2,
    among: beside,
    must: { factor: 1 }
  }),
  "qos1-devices": throughput({
    title: "2,000 pairs, QoS 1, one message in flight",
    qos: 1,
    publishers: 2000,
    subscribers: 2000,
    topics: 2000,
    window: 1,
    groupWindow: 2,
    ringPacketsMax: 64,
    warmUpMs: 2000,
    among: beside,
    must: { factor: 1 }
  }),
  "qos1-large": throughput({ title: "10 pairs, QoS 1, 1 KiB", ...large, among: beside, must: { factor: 5 } }),
  "qos1-tls": throughput({ title: "the same over TLS", ...large, isTls: true, among: beside, must: { factor: 1 } }),
  "qos1-16k": throughput({
    title: "10 pairs, QoS 1, 16 KiB, window 20",
    qos: 1,
    payloadBytes: 16 * 1024,
    window: 20,
    groupWindow: 40,
    among: beside,
    must: { factor: 1 }
  }),
  "qos1-gateways": throughput({
    title: "10 pairs, QoS 1, MQTT 5 with seven properties, 20,000 topics, 120 bytes",
    qos: 1,
    devices: 2000,
    warmUpMs: 2000,
    payloadBytes: 120,
    groupWindow: 1000,
    among: beside,
    must: { factor: 5 }
  }),
  "fan-out": throughput({
    title: "1 publisher, 50 subscribers, QoS 0",
    publishers: 1,
    subscribers: 50,
    topics: 1,
    groupWindow: 1600,
    hasDelays: true,
    must: { factor: 10 }
  }),
  shared: throughput({
    title: "50 publishers, one shared-subscription consumer, QoS 0",
    publishers: 50,
    subscribers: 1,
    topics: 50,
    shared: true,
    groupWindow: 20_000,
    chunkMessagesMax: 200,
    must: { factor: 5 }
  }),
  persistent: throughput({
    title: "QoS 1 into 10 persistent sessions, 100 publishers, window 100 (EffectMQ: fsync before PUBACK)",
    qos: 1,
    publishers: 100,
    persistent: true,
    groupWindow: 8000,
    must: { factor: 3 }
  }),
  "latency-qos0": { ...latency(0), title: "p99 delivery at 5,000 msg/s, QoS 0" },
  "latency-qos1": { ...latency(1), title: "p99 delivery at 5,000 msg/s, QoS 1" },
  idle: {
    kind: "idle",
    title: "resident memory per idle connection, 15,000 of them",
    unit: "KiB",
    higherIsBetter: false,
    connections: 15_000,
    // How Mosquitto sends makes no difference to its memory.
    among: ["effectmq", "mosquitto", "aedes", "flashmq"],
    runsMax: 1,
    must: { bound: 8 }
  },
  "idle-tls": {
    kind: "idle",
    title: "the same over TLS, 2,000 of them",
    unit: "KiB",
    higherIsBetter: false,
    connections: 2000,
    isTls: true,
    among: ["effectmq", "mosquitto", "flashmq"],
    runsMax: 3,
    must: { factor: 1 }
  },
  "storm-tls": {
    kind: "storm",
    title: "3,000 devices reconnect at once over TLS, and offer their sessions",
    unit: "connects/s",
    higherIsBetter: true,
    connections: 3000,
    isTls: true,
    among: beside,
    must: { factor: 1 }
  },
  routing: {
    kind: "routing",
    title: "route of a publish, 1 million wildcard subscriptions, 10,000 topics, one match (in process)",
    unit: "us",
    higherIsBetter: false,
    among: ["effectmq"],
    runsMax: 3,
    must: { bound: 2 }
  },
  pages: {
    ...throughput({ qos: 1 }),
    kind: "pages",
    title: "messages a second at QoS 1, over those with ten pages of the dashboard open",
    unit: "x",
    higherIsBetter: false,
    pages: 10,
    turns: 3,
    among: ["effectmq"],
    runsMax: 1,
    must: { bound: 1.05 }
  },
  fleet: fleet(2000, 100, 10),
  "fleet-large": fleet(15_000, 10, 60),
  recovery: {
    kind: "recovery",
    title: "kill -9 and start again on a 2 GiB log, until ready",
    unit: "s",
    higherIsBetter: false,
    among: ["effectmq"],
    runsMax: 1,
    gibibytes: 2,
    must: { bound: 10 }
  }
}
