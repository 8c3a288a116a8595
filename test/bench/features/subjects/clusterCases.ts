/**
 * The plain paths on three nodes with three replicas, and on a node with two processes. The time of all processes counts.
 */
import { pooled, sum } from "../../scale/tasks.mjs"
import { type Bench, eventually, type Setup } from "../Bench.ts"
import { type Case, type Cases, payloadSize, type Step } from "../Case.ts"
import { amqpPair } from "../clients/amqp.ts"
import { kafkaPair } from "../clients/kafka.ts"
import { mqttPair } from "../clients/mqtt.ts"
import { jsonReadings, type Payloads } from "../readings.ts"

type Pair = (bench: Bench, payloads: Payloads) => Promise<Step>

const [threeNodes, twoProcesses]: ReadonlyArray<Setup> = [{ nodeCount: 3 }, { nodeCount: 2, hasProcesses: true }]

const untilOnline = (bench: Bench) =>
  eventually(async () => {
    const { groups } = await bench.get<{ groups: ReadonlyArray<{ state: string }> }>("/cluster")
    if (groups.some(({ state }) => state !== "online")) throw new Error("a shard group is not online")
  })

const lastNodeOf = ({ nodes }: Bench) => nodes[nodes.length - 1]

const pairs = {
  mqtt: (bench, payloads) => mqttPair(bench, { payloads }, { port: lastNodeOf(bench).mqtt }),
  session: (bench, payloads) => mqttPair(bench, { payloads }, { port: lastNodeOf(bench).mqtt, isPersistent: true }),
  "kafka-consumed": (bench, payloads) => kafkaPair(bench, { payloads }),
  amqp: (bench, payloads) => amqpPair(bench, { payloads }, {}, { port: lastNodeOf(bench).amqp })
} satisfies Record<string, Pair>

const onNodes = (control: keyof typeof pairs): Case => ({
  what: `as ${control}, on three nodes`,
  control,
  size: payloadSize,
  setup: threeNodes,
  prepare: async (bench, bytes) => {
    await untilOnline(bench)
    return pairs[control](bench, jsonReadings(bytes))
  }
})

/** The kernel chooses the process of a connection, so it takes several pairs to use both. */
const onProcesses = (control: keyof typeof pairs): Case => ({
  what: `as ${control}, on two processes`,
  control,
  size: [4, "pairs of clients"],
  setup: twoProcesses,
  prepare: async (bench, count) => {
    await untilOnline(bench)
    const steps = await pooled(count, 4, () => pairs[control](bench, jsonReadings()))
    return async () => sum(await Promise.all(steps.map((step) => step())))
  }
})

export const clusterCases: Cases = {
  "nodes-mqtt": onNodes("mqtt"),
  "nodes-session": onNodes("session"),
  "nodes-kafka": onNodes("kafka-consumed"),
  "nodes-amqp": onNodes("amqp"),
  "processes-mqtt": onProcesses("mqtt"),
  "processes-session": onProcesses("session"),
  "processes-amqp": onProcesses("amqp")
}
