/**
 * Kafka Connect in distributed mode on EffectMQ, and MirrorMaker 2 from Apache Kafka into it with the settings of the manual.
 */
import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import kafkajs from "kafkajs"
import { afterAll, beforeAll, expect, it, onTestFailed, onTestFinished } from "vitest"
import { freePort } from "../../../support/BrokerProcess.js"
import { until } from "../../../support/Until.js"
import { startEffectMq, startKafka } from "../KafkaPeer.js"
import { startPeer } from "../../PeerProcess.js"
import { beside, java, readTopic } from "./Apps.js"

let ours: Awaited<ReturnType<typeof startEffectMq>>
let address = ""
beforeAll(async () => {
  ours = await startEffectMq({ "log.level": "info" })
  address = `127.0.0.1:${ours.port}`
})
afterAll(() => ours?.stop())

const eventually = (holds: () => Promise<boolean>, what: string) =>
  until(async () => (await holds().catch(() => false)) || sleep(500, false), what, 200_000)

const startWith = async (mainClass: string, properties: string) => {
  const peer = await startPeer("connect", (folder) => {
    writeFileSync(join(folder, "it.properties"), properties)
    return java([mainClass, "it.properties"])
  })
  onTestFailed(() => console.log(peer.output().slice(-8000), ours.broker.output.slice(-3000)))
  onTestFinished(peer.stop)
  return peer
}

const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => String(from + at))

it("Connect runs a source exactly once and a sink, and goes on after kill -9 of worker and broker", {
  timeout: 600_000
}, async () => {
  const rest = `http://127.0.0.1:${await freePort()}`
  const worker = [
    `bootstrap.servers=${address}`,
    `listeners=${rest}`,
    "group.id=connect",
    "exactly.once.source.support=enabled",
    "plugin.discovery=service_load",
    "scheduled.rebalance.max.delay.ms=0",
    "offset.flush.interval.ms=1000",
    "consumer.isolation.level=read_committed",
    "consumer.session.timeout.ms=10000",
    ...["key", "value"].map((part) => `${part}.converter=org.apache.kafka.connect.storage.StringConverter`),
    ...["config", "offset", "status"].flatMap((kind) => [
      `${kind}.storage.topic=connect-${kind}`,
      `${kind}.storage.replication.factor=1`
    ])
  ].join("\n")
  const start = () => startWith("org.apache.kafka.connect.cli.ConnectDistributed", worker)
  const first = await start()
  const [input, output] = ["in.txt", "out.txt"].map((name) => join(ours.broker.dataDir, name))
  writeFileSync(input, `${numbers(0, 500).join("\n")}\n`)
  const connectors = {
    source: { "connector.class": "FileStreamSource", file: input, topic: "lines", "exactly.once.support": "required" },
    sink: { "connector.class": "FileStreamSink", file: output, topics: "lines" }
  }
  for (const [name, config] of Object.entries(connectors)) {
    const request = { method: "PUT", headers: { "content-type": "application/json" }, body: JSON.stringify(config) }
    await eventually(async () => (await fetch(`${rest}/connectors/${name}/config`, request)).ok, `the ${name} is created`)
  }
  const isWritten = (line: string) => async () => existsSync(output) && readFileSync(output, "utf8").split("\n").includes(line)
  await eventually(isWritten("499"), "the sink has the first lines")
  await Promise.all([first.stop(), ours.broker.kill9()])
  appendFileSync(input, `${numbers(500, 1000).join("\n")}\n`)
  await Promise.all([ours.broker.start(), start()])
  await eventually(isWritten("999"), "the sink has all lines")
  expect(await readTopic(address, "lines")).toEqual(numbers(0, 1000))
})

it("MirrorMaker 2 brings topics, their configs and the offsets of groups", { timeout: 600_000 }, async () => {
  const source = await startKafka()
  onTestFinished(source.stop)
  const [old, moved] = [source.port, ours.port].map(
    (port) => new kafkajs.Kafka({ brokers: [`127.0.0.1:${port}`], retry: { retries: 10 }, logLevel: kafkajs.logLevel.NOTHING })
  )
  const [oldAdmin, newAdmin] = [old.admin(), moved.admin()]
  const producer = old.producer({ transactionalId: "shop", createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  await oldAdmin.createTopics({
    topics: [{ topic: "orders", numPartitions: 2, configEntries: [{ name: "retention.ms", value: "99000000" }] }],
    waitForLeaders: false
  })
  await eventually(() => producer.connect().then(() => true), "Kafka coordinates transactions")
  onTestFinished(async () => void (await Promise.all([oldAdmin, newAdmin, producer].map((one) => one.disconnect()))))
  // So offsets differ between the two: 0 to 9 are aborted, and 10 is a marker.
  for (const values of [numbers(-10, 0), numbers(0, 100)]) {
    const transaction = await producer.transaction()
    await transaction.send({
      topic: "orders",
      messages: values.map((value) => ({ partition: 1, key: "k", value, headers: { h: "v" } }))
    })
    await (values.length === 10 ? transaction.abort() : transaction.commit())
  }
  await oldAdmin.setOffsets({ groupId: "billing", topic: "orders", partitions: [{ partition: 1, offset: "112" }] })

  const manual = readFileSync(beside("../../../../docs/how-to/mirror-maker.properties"), "utf8")
  await startWith(
    "org.apache.kafka.connect.mirror.MirrorMaker",
    manual.replace("old-kafka:9092", `127.0.0.1:${source.port}`).replace("new-broker:9092", address)
  )
  const offset = async () =>
    (await newAdmin.fetchOffsets({ groupId: "billing", topics: ["orders"] }))[0].partitions.find(
      ({ partition }) => partition === 1
    )?.offset
  await eventually(
    async () => (await newAdmin.listTopics()).includes("orders") && (await offset()) === "100",
    "the group's offset is translated"
  )
  expect(await readTopic(address, "orders", "%p %k %h %s")).toEqual(numbers(0, 100).map((value) => `1 k h=v ${value}`))
  const resources = [{ type: kafkajs.ConfigResourceTypes.TOPIC, name: "orders", configNames: ["retention.ms"] }]
  const described = await newAdmin.describeConfigs({ resources, includeSynonyms: false })
  expect(described.resources[0].configEntries[0].configValue).toBe("99000000")
})
