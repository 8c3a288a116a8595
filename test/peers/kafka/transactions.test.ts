/**
 * The same transactional requests go to Apache Kafka and to EffectMQ, and the answers are compared. Then Kafka's own tool looks at EffectMQ.
 */
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import { readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { afterAll, beforeAll, expect, it } from "vitest"
import { splitBatches } from "../../../packages/kafka/test/support/batches.js"
import {
  committedValues,
  fetchRequest,
  offsetOf,
  readCommitted,
  Transacting
} from "../../../packages/kafka/test/support/Transacting.js"
import type { Fields, RawKafkaClient } from "../../conformance/RawKafkaClient.js"
import { sized } from "../../support/Full.js"
import { until } from "../../support/Until.js"
import { runTool, startEffectMq, startKafka } from "./KafkaPeer.js"
import { Runner } from "./Runner.js"

let brokers: ReadonlyArray<{ readonly port: number; readonly stop: () => Promise<void> }> = []
let clients: ReadonlyArray<RawKafkaClient> = []
beforeAll(async () => {
  brokers = await Promise.all([startKafka(), startEffectMq()])
  clients = await Promise.all(brokers.map(async ({ port }) => (await Runner.open(port)).client))
  for (const client of clients) {
    const isReady = async () =>
      (await client.call("FindCoordinator", 3, { key: "x", keyType: 1 })).errorCode === 0 &&
      (await new Transacting(client, "x").init()) === 0
    await until(isReady, "the broker coordinates transactions", 120_000)
  }
})
afterAll(async () => {
  for (const client of clients) client.socket.destroy()
  for (const { stop } of brokers) await stop()
})

const kinds = [
  [2, "init"],
  [1, "recover"],
  [8, "send"],
  [2, "write"],
  [1, "add"],
  [1, "addUnknown"],
  [2, "addGroup"],
  [3, "offset"],
  [4, "commit"],
  [3, "abort"],
  [1, "plain"],
  [4, "look"]
] as const

/** A line for each request. One in five is sent as its producer was before its last epoch. */
const run = async (client: RawKafkaClient, seed: number): Promise<ReadonlyArray<string>> => {
  const random = new SeededRandom(seed)
  const name = `seed-${seed}`
  await until(
    async () => (await client.topic(name)).errorCode === 0 && (await client.produced(name, 1)) === 0,
    "the topic is there"
  )
  const producers = ([1, 2] as const).map((protocol) => new Transacting(client, `${name}-${protocol}`, protocol))
  const formers = producers.map(({ protocol, transactionalId }) => new Transacting(client, transactionalId, protocol))
  for (const producer of producers) await producer.init()
  const placeOf = (producerId: number) => producers.findIndex((one) => one.producerId === producerId)

  const look = async () => {
    const [fetched] = (await client.call("Fetch", 11, fetchRequest(name, 1))).responses[0].partitions
    const { activeProducers } = (await client.call("DescribeProducers", 0, { topics: [{ name, partitionIndexes: [0] }] }))
      .topics[0].partitions[0]
    const described = []
    for (const producer of producers) described.push(await producer.describe())
    return {
      ends: [fetched.lastStableOffset, fetched.highWatermark],
      values: committedValues(fetched),
      batches: splitBatches(fetched.records).map((batch) => {
        const { baseSequence, control, producerId, sizeBytes } = readBatchHeader(batch)
        return `${placeOf(producerId)} ${baseSequence} ${control} ${sizeBytes}`
      }),
      aborted: (fetched.abortedTransactions ?? [])
        .map(({ firstOffset }: Fields) => firstOffset)
        .filter((offset: number) => offset < fetched.lastStableOffset),
      open: activeProducers
        .map(({ currentTxnStartOffset }: Fields) => currentTxnStartOffset)
        .filter((offset: number) => offset >= 0)
        .sort(),
      states: described.map(({ producerEpoch, topics, transactionState }) => [
        transactionState,
        producerEpoch,
        topics.map(({ topic }: Fields) => topic).sort()
      ]),
      offsets: [await offsetOf(client, name, name), await offsetOf(client, name, name, false)]
    }
  }

  const lines: Array<string> = []
  /** Two transactions that commit offsets of one partition at once are ordered differently. */
  const hasOffsets = new Set<number>()
  for (let step = 0; step < 50; step++) {
    const [kind, at, isFormer] = [random.weighted(kinds), random.int(0, 1), random.chance(0.2)]
    const current = producers[at]
    const before = current.identity
    const isStale = isFormer && formers[at].producerId >= 0 && kind !== "init" && kind !== "recover"
    const producer = isStale
      ? Object.assign(new Transacting(client, current.transactionalId, current.protocol), formers[at].identity)
      : current
    if (kind === "offset" && hasOffsets.has(1 - at)) continue
    const act = {
      init: () => producer.init(),
      recover: async () =>
        (await producer.describe()).transactionState === "Ongoing" ? "open" : producer.init(60_000, producer.identity),
      send: () => producer.send(name, `v${step}`),
      write: () => producer.write(name, `v${step}`),
      add: () => producer.add(name),
      addUnknown: () => producer.add(name, [0, 7]),
      addGroup: () => producer.addGroup(name),
      offset: () => producer.offset(name, name, step),
      commit: () => producer.end(true),
      abort: () => producer.end(false),
      plain: () => client.produced(name, 1),
      look
    }[kind]
    let answer = await act()
    // Kafka answers so while it aborts what the instance before has left open.
    while (answer === ErrorCode.concurrentTransactions) answer = await act()
    await current.settled()
    if (kind === "offset" && answer === 0) hasOffsets.add(at)
    if ((await current.describe()).transactionState !== "Ongoing") hasOffsets.delete(at)
    if (current.producerEpoch !== before.producerEpoch) Object.assign(formers[at], before)
    lines.push(
      `${kind} by ${isStale ? "former " : ""}${producer.protocol}, epoch ${producer.producerEpoch}: ${JSON.stringify(answer)}`
    )
  }
  return [...lines, JSON.stringify(await look())]
}

it.each(Array.from({ length: sized({ test: 15, full: 100 }) }, (_, index) => index + 1))(
  "seed %i is answered alike",
  async (seed) => {
    const [unsorted, ours] = await Promise.all(clients.map((client) => run(client, seed)))
    // Kafka lists aborted ranges in the order of their markers. EffectMQ must list the same ranges by first offset.
    const sorted = (list: string) => String(list.split(",").sort((left, right) => Number(left) - Number(right)))
    const kafka = unsorted.map((line) => line.replace(/(?<="aborted":\[)[^\]]*/, sorted))
    expect(ours).toEqual(kafka)
  }
)

it("kafka-transactions lists, describes, finds and aborts", async () => {
  const client = clients[1]
  const tool = (...words: ReadonlyArray<string>) =>
    runTool("org.apache.kafka.tools.TransactionsCommand", ["--bootstrap-server", `127.0.0.1:${brokers[1].port}`, ...words])
  await client.topic("tool")
  const [open, stuck] = [new Transacting(client, "open"), new Transacting(client, "stuck")]
  for (const producer of [stuck, open]) expect([await producer.init(600_000), await producer.send("tool", "x")]).toEqual([0, 0])
  const partition = ["--topic", "tool", "--partition", "0"]
  expect(await tool("list")).toMatch(new RegExp(`open\\s+1\\s+${open.producerId}\\s+Ongoing`))
  expect(await tool("describe", "--transactional-id", "open")).toMatch(/Ongoing\s+600000.*tool-0/)
  expect(await tool("describe-producers", ...partition)).toMatch(new RegExp(`${open.producerId}\\s+0.*\\s1\\s*\\n`))
  expect((await tool("find-hanging", "--broker-id", "1", "--max-transaction-timeout", "0")).trim().split("\n")).toHaveLength(1)
  await tool("abort", ...partition, "--start-offset", "0")
  await tool("forceTerminateTransaction", "--transactionalId", "open")
  await client.produced("tool", 1)
  expect([await readCommitted(client, "tool"), await open.end(true)]).toEqual([["\0"], ErrorCode.producerFenced])
})
