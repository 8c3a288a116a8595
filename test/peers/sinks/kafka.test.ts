/**
 * The Kafka connector against Apache Kafka, in both directions: records, transactions, an outage, `kill -9` and a failover.
 */
import { once } from "node:events"
import { type AddressInfo, connect, createServer, type Socket } from "node:net"
import { CompressionTypes } from "kafkajs"
import { afterAll, beforeAll, expect, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { adminOf, kafkaAt, producerAt } from "../../support/Pipelines.js"
import { until } from "../../support/Until.js"
import { startKafka } from "../kafka/KafkaPeer.js"
import { replicatedCluster } from "./replicatedCluster.js"

let kafka: Awaited<ReturnType<typeof startKafka>>
let broker: BrokerProcess
let admin: ReturnType<typeof adminOf>
let url: string
let plainPort: number

/** The connectors reach Kafka's SASL listener through this relay, which makes the outages. */
const relay = { isUp: true, sockets: new Set<Socket>(), server: createServer() }

const setUp = (isUp: boolean) => {
  relay.isUp = isUp
  if (!isUp) for (const socket of relay.sockets) socket.destroy()
}

beforeAll(async () => {
  const [saslPort, controllerPort] = [await freePort(), await freePort()]
  plainPort = await freePort()
  relay.server.on("connection", (near) => {
    if (!relay.isUp) return void near.destroy()
    const far = connect(saslPort, "127.0.0.1")
    for (const [socket, other] of [
      [near, far],
      [far, near]
    ]) {
      relay.sockets.add(socket)
      socket
        .on("error", () => undefined)
        .on("close", () => relay.sockets.delete(socket) && other.destroy())
        .pipe(other)
    }
  })
  await once(relay.server.listen(0, "127.0.0.1"), "listening")
  const relayed = `127.0.0.1:${(relay.server.address() as AddressInfo).port}`
  url = `kafka://edge:s3%3Acret@${relayed}`
  ;[kafka, broker] = await Promise.all([
    startKafka(
      [
        `listeners=PLAINTEXT://127.0.0.1:${plainPort},SASL_PLAINTEXT://127.0.0.1:${saslPort},CONTROLLER://127.0.0.1:${controllerPort}`,
        `advertised.listeners=PLAINTEXT://127.0.0.1:${plainPort},SASL_PLAINTEXT://${relayed}`,
        `controller.quorum.voters=1@127.0.0.1:${controllerPort}`,
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms=PLAIN",
        'listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_edge="s3:cret";'
      ],
      plainPort
    ),
    BrokerProcess.start({ hasAllProtocols: true })
  ])
  admin = adminOf(broker)
})
afterAll(async () => {
  await Promise.all([broker?.remove(), kafka?.stop()])
  setUp(false)
  relay.server.close()
})

const createRemote = async (topic: string, numPartitions: number, config: Readonly<Record<string, string>> = {}) => {
  const remote = kafkaAt(plainPort).admin()
  await remote.connect()
  const configEntries = Object.entries(config).map(([name, value]) => ({ name, value }))
  await remote.createTopics({ topics: [{ topic, numPartitions, configEntries }], waitForLeaders: false })
  await until(
    () =>
      remote.fetchTopicOffsets(topic).then(
        () => true,
        () => false
      ),
    `${topic} has leaders`
  )
  await remote.disconnect()
}

/** The rows of an export, without the offsets. */
const rowsOf = async ({ adminUrl }: BrokerProcess, topic: string): Promise<Array<Record<string, unknown>>> => {
  const text = await fetch(`${adminUrl}/api/v1/topics/${topic}/export?format=jsonl`).then(
    (answer) => (answer.ok ? answer.text() : ""),
    () => ""
  )
  return text
    .split("\n")
    .slice(0, -1)
    .map((line) => ({ ...JSON.parse(line), _offset: undefined }))
}

const numbers = (from: number, count: number) =>
  Array.from({ length: count }, (_, at) => ({ value: String(from + at), partition: at % 3 }))

/** Records may repeat, but their first occurrences keep the order of their partition. */
const hasAllInOrder = async (node: BrokerProcess, topic: string, total: number) => {
  let firsts: Array<Record<string, unknown>> = []
  const isWhole = async () =>
    (firsts = [...new Map((await rowsOf(node, topic)).map((row) => [row["_value"], row])).values()]).length === total
  await until(isWhole, () => `${topic} has ${total} values; it has ${firsts.length}`, 90_000)
  const values = [0, 1, 2].map((partition) =>
    firsts.filter((row) => row["_partition"] === partition).map((row) => Number(row["_value"]))
  )
  expect(values).toEqual(values.map((own) => own.toSorted((left, right) => left - right)))
}

const roundTrip = async (put: typeof admin.put, name: string) => {
  for (const topic of [name, `${name}-back`]) await put(`topics/${topic}`, { partitions: 3 })
  await put(`connectors/${name}`, { type: "kafka", url, remoteTopic: name, topic: name })
  await put(`connectors/${name}-back`, { type: "kafka", url, remoteTopic: name, intoTopic: `${name}-back` })
}

it("keeps keys, headers, times and partitions there and back, and makes a dead letter of a record that is too large", async () => {
  await createRemote("exact", 3, { "compression.type": "zstd", "max.message.bytes": "5000", "retention.ms": "-1" })
  await roundTrip(admin.put, "exact")
  const messages = [
    { partition: 2, key: Buffer.from([255, 0]), value: Buffer.from([0, 254]), headers: { a: ["1", "2"], b: Buffer.from([255]) } },
    { partition: 2, key: "large", value: "x".repeat(20_000) },
    { partition: 2, key: "gone", value: null },
    { partition: 0, value: "" }
  ].map((message, at) => ({ ...message, timestamp: String(1_700_000_000_000 + at) }))
  await (await producerAt(broker.kafkaPort)).send({ topic: "exact", messages })
  await admin.status("connectors/exact-back", ({ sent }) => sent === 3, 60_000)
  expect(await rowsOf(broker, "exact-back")).toEqual((await rowsOf(broker, "exact")).filter((row) => row["_key"] !== "large"))
  await admin.status("connectors/exact", ({ deadLetters }) => deadLetters === 1)
  expect(JSON.stringify(await admin.call("GET", "connectors"))).not.toContain("cret")
})

it("copies only what transactions have committed", async () => {
  await createRemote("committed", 1)
  const producer = await producerAt(plainPort, { transactionalId: "t", idempotent: true })
  for (const value of ["aborted", "first", "aborted", "second"]) {
    const transaction = await producer.transaction()
    await transaction.send({ topic: "committed", messages: [{ value }], compression: CompressionTypes.GZIP })
    await (value === "aborted" ? transaction.abort() : transaction.commit())
  }
  const added = await broker.command("connector", "kafka", "committed", url, "committed", "--into", "committed")
  expect(added.code, added.stderr).toBe(0)
  await admin.status("connectors/committed", ({ lag, sent }) => sent >= 2 && lag === 0, 60_000)
  expect(await admin.records("committed")).toEqual(["first", "second"])
})

it.each(["compact", "compact,delete"])("gives a new topic the partitions and the policy %s of its source", async (cleanup) => {
  const name = cleanup.replace(",", "-")
  await createRemote(name, 4, { "cleanup.policy": cleanup })
  await (await producerAt(plainPort)).send({ topic: name, messages: [{ key: "k", value: "v", partition: 3 }] })
  await admin.put(`connectors/${name}`, { type: "kafka", url, remoteTopic: name, intoTopic: name })
  await admin.status(`connectors/${name}`, ({ sent }) => sent === 1, 60_000)
  expect(await admin.call("GET", `topics/${name}`)).toMatchObject({ partitions: 4, cleanup })
  expect(await rowsOf(broker, name)).toMatchObject([{ _partition: 3 }])
})

it("loses nothing in an outage or by kill -9", async () => {
  await createRemote("steady", 3)
  await roundTrip(admin.put, "steady")
  await (await producerAt(broker.kafkaPort)).send({ topic: "steady", messages: numbers(0, 3000) })
  setUp(false)
  await (await producerAt(broker.kafkaPort)).send({ topic: "steady", messages: numbers(3000, 9000) })
  for (const name of ["steady", "steady-back"]) await admin.status(`connectors/${name}`, ({ problem }) => problem !== undefined)
  setUp(true)
  await admin.status("connectors/steady-back", ({ sent }) => sent > 3000, 60_000)
  await broker.kill9()
  await broker.start()
  await hasAllInOrder(broker, "steady-back", 12_000)
})

it("continues on the other nodes after a failover", async () => {
  const [cluster] = await Promise.all([replicatedCluster(), createRemote("moved", 3)])
  const { ask, put, status } = adminOf(cluster.node(1))
  await roundTrip(put, "moved")
  const producer = await producerAt(cluster.node(1).kafkaPort)
  await producer.send({ topic: "moved", messages: numbers(0, 300) })
  await status("connectors/moved-back", ({ sent }) => sent >= 300, 60_000)
  setUp(false)
  await producer.send({ topic: "moved", messages: numbers(300, 3000) })
  // Each node copies its own partitions, so the loss of any one interrupts the copy.
  const [{ owner }] = (await ask("GET", "cluster/groups")).body
  await cluster.node(owner).kill9()
  setUp(true)
  await hasAllInOrder(cluster.node((owner % 3) + 1), "moved-back", 3300)
})
