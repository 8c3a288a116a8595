/**
 * The test broker's fixed ports, its restart and the timeout of `waitFor`, with real clients.
 */
import * as Client from "@effectmq/client/Client"
import { startTestBroker, TestBroker } from "@effectmq/server/TestBroker"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import mqtt from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { eventually, onTestBroker } from "./kit.js"

it("takes the ports that it is given", async () => {
  const first = await startTestBroker({ kafka: true, amqp: true })
  await first.stop()
  const [kafkaPort, amqpPort] = [first.kafka, first.amqpUrl].map((address) => Number(address.split(":").at(-1)))
  const second = await startTestBroker({ port: first.port, kafkaPort, amqpPort })
  onTestFinished(second.stop)
  expect([second.url, second.kafka, second.amqpUrl]).toEqual([first.url, first.kafka, first.amqpUrl])
  await expect(first.restart()).rejects.toThrow("has been stopped")
})

it("keeps MQTT sessions and retained messages across a restart, and waits for a limited time", async () => {
  const broker = await startTestBroker()
  onTestFinished(broker.stop)
  const connect = (clientId: string) => mqtt.connectAsync(broker.url, { clientId, clean: false, reconnectPeriod: 0 }, false)
  const subscriber = await connect("subscriber")
  await subscriber.subscribeAsync("queued", { qos: 1 })
  await subscriber.endAsync()
  const publisher = await connect("publisher")
  await publisher.publishAsync("queued", "1", { qos: 1 })
  await publisher.publishAsync("kept", "2", { qos: 1, retain: true })
  const refused = () => expect(connect("early")).rejects.toThrow("ECONNREFUSED")
  await Promise.all([broker.restart(refused), broker.restart(refused)])

  const topics: Array<string> = []
  const returned = mqtt.connect(broker.url, { clientId: "subscriber", clean: false }).on("message", (topic) => topics.push(topic))
  onTestFinished(() => returned.endAsync(true))
  await returned.subscribeAsync("kept")
  await expect.poll(() => topics).toEqual(["queued", "kept"])
  await returned.publishAsync("later", "3", { qos: 1 })
  expect(await broker.waitFor("#", 3, { timeoutMs: 30_000 })).toHaveLength(3)
  await expect(broker.waitFor("kept", 2, { timeoutMs: 1 })).rejects.toThrow(
    '1 of 2 messages for "kept" were published within 1 ms; the latest topics are queued, kept, later'
  )
  await expect(broker.waitFor("kept", 2, { timeoutMs: Number.NaN })).rejects.toThrow(RangeError)
})

it("keeps records, positions and jobs across a restart, and the typed client reconnects", () =>
  onTestBroker(
    Effect.gen(function* () {
      const [topic, queue] = [yield* Client.topic("events", Schema.Int), yield* Client.queue("jobs", Schema.Int)]
      const next = topic.subscribe("readers").pipe(
        Stream.take(1),
        Stream.mapEffect(({ ack, value }) => Effect.as(ack, value)),
        Stream.runCollect
      )
      yield* topic.publishBatch([1, 2])
      expect([...(yield* next)]).toEqual([1])
      yield* queue.offer(1)
      const broker = yield* TestBroker
      yield* Effect.promise(() => broker.restart())
      yield* queue.offer(2)
      const jobs: Array<number> = []
      yield* Effect.forkScoped(queue.work((job) => Effect.sync(() => jobs.push(job))))
      yield* eventually(() => jobs.length === 2, "both jobs")
      expect([jobs, [...(yield* next)]]).toEqual([[1, 2], [2]])
    })
  ))
