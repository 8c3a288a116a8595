/**
 * Transactions in a real process: what the other protocols see of them, and what is left of them after `kill -9`.
 */
import kafkajs from "kafkajs"
import { afterAll, beforeAll, expect, it } from "vitest"
import { offsetOf, readCommitted, Transacting } from "../../../packages/kafka/test/support/Transacting.js"
import { until } from "../../support/Until.js"
import { allProtocols } from "../AllProtocols.js"
import { type Fields, RawKafkaClient } from "../RawKafkaClient.js"

let world: Awaited<ReturnType<typeof allProtocols>>
beforeAll(async () => {
  world = await allProtocols()
})
afterAll(() => world?.broker.remove())

const browse = async (topic: string): Promise<ReadonlyArray<string>> => {
  const { records } = (await (await fetch(`${world.broker.adminUrl}/api/v1/topics/${topic}/records?from=0`)).json()) as Fields
  return records.map(({ payloadBase64 }: Fields) => Buffer.from(payloadBase64, "base64").toString())
}

it("MQTT, queues, streams and the admin API get what KafkaJS commits, and nothing open or aborted", async () => {
  await world.putTopic("bound", { mqttFilter: "bound/#" })
  const seen = { mqtt: [] as Array<string>, queue: [] as Array<string>, stream: [] as Array<string> }
  const subscriber = await world.mqtt()
  await subscriber.subscribeAsync("bound/#", { qos: 1 })
  subscriber.on("message", (_topic, payload) => seen.mqtt.push(String(payload)))
  const channel = await world.amqp()
  await channel.assertQueue("queue")
  await channel.bindQueue("queue", "amq.topic", "bound.#")
  await channel.assertQueue("stream", { arguments: { "x-queue-type": "stream" } })
  await channel.prefetch(100)
  for (const name of ["queue", "stream"] as const)
    await channel.consume(name, (message) => seen[name].push(String(message?.content)))

  const kafka = new kafkajs.Kafka({ brokers: [`127.0.0.1:${world.kafkaPort}`], logLevel: kafkajs.logLevel.NOTHING })
  const producers: Array<kafkajs.Producer> = []
  const begin = async (value: string) => {
    const producer = kafka.producer({ transactionalId: value, createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
    producers.push(producer)
    await producer.connect()
    const transaction = await producer.transaction()
    await transaction.sendBatch({
      topicMessages: ["bound", "stream"].map((topic) => ({ topic, messages: [{ key: "k", value }] }))
    })
    return transaction
  }
  const shown = async (values: ReadonlyArray<string>) => {
    await until(() => Object.values(seen).every(({ length }) => length >= values.length), `${values} arrive`)
    expect({ ...seen, admin: await browse("bound") }).toEqual({ mqtt: values, queue: values, stream: values, admin: values })
  }
  const [first, aborted, open, last] = [await begin("first"), await begin("aborted"), await begin("open"), await begin("last")]
  await last.commit()
  await aborted.abort()
  await first.commit()
  await shown(["first"])
  await open.abort()
  await shown(["first", "last"])
  await Promise.all([...producers.map((one) => one.disconnect()), subscriber.endAsync(), channel.close()])
})

it("open and aborted transactions stay so over a crash and a restart, on each engine", async () => {
  const topics = ["file", "rocksdb"]
  for (const engine of topics) await world.putTopic(engine, { engine })
  let client = await RawKafkaClient.open(world.kafkaPort)
  const [a, b] = [new Transacting(client, "a", 1), new Transacting(client, "b", 2)]
  const sendAll = async (producer: Transacting, value: string) => {
    for (const topic of topics) expect(await producer.send(topic, value)).toBe(0)
  }
  expect([await a.init(), await b.init()]).toEqual([0, 0])
  const kept: Array<string> = []
  for (const [round, stop] of [() => world.broker.kill9(), () => world.broker.stop()].entries()) {
    await sendAll(a, "aborted")
    await a.end(false)
    await sendAll(a, `a${round}`)
    await sendAll(b, "open")
    expect([await a.addGroup("g"), await a.offset("g", "file", round)]).toEqual([0, 0])
    await stop()
    await world.broker.start()
    a.client = b.client = client = await RawKafkaClient.open(world.kafkaPort)
    for (const topic of topics) expect(await readCommitted(client, topic)).toEqual(kept)
    expect(await offsetOf(client, "g", "file")).toBe("error 88")
    await sendAll(a, "more")
    expect([await a.end(true), await b.init()]).toEqual([0, 0])
    await a.settled()
    kept.push(`a${round}`, "more")
    for (const topic of topics) expect([await readCommitted(client, topic), await browse(topic)]).toEqual([kept, kept])
    expect(await offsetOf(client, "g", "file")).toBe(round)
  }
  client.socket.destroy()
})
