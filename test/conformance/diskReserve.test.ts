/**
 * AMQP 1.0, RocketMQ and HTTP at the disk's reserve. The reserve is raised to the whole disk, so the test needs no small one.
 * MQTT, Kafka and AMQP 0.9.1 are tested on a real small disk in `test/chaos/full-disk-way-out.test.ts`.
 */
import { once } from "node:events"
import rhea from "rhea"
import { expect, it, onTestFinished } from "vitest"
import { RemotingClient } from "../clients/rocketmq/RemotingClient.js"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { adminOf, amqpAt } from "../support/Pipelines.js"
import { until } from "../support/Until.js"

it("stops publishers at the reserve, serves consumers, and resumes", async () => {
  const port = await freePort()
  const settings = { "auth.allowAnonymous": true, "rocketmq.enabled": true, "rocketmq.tcp.port": port }
  const broker = await BrokerProcess.start({ hasAllProtocols: true, settings })
  onTestFinished(() => broker.remove())
  const admin = adminOf(broker)
  const rocket = await RemotingClient.open(port)
  onTestFinished(() => void rocket.socket.destroy())
  const { channel } = await amqpAt(broker.amqpPort)
  await channel.assertQueue("jobs")
  await admin.put("topics/events", { partitions: 1, mqttFilter: "events/#" })
  const payload = Buffer.from("text").toString("base64")
  const overHttp = () =>
    Promise.all([
      admin.ask("POST", "amqp/publish", { exchange: "", routingKey: "jobs", properties: { deliveryMode: 2 }, payload }),
      admin.ask("POST", "records/events", { key: "events/one", payload: "text" })
    ])
  expect((await overHttp()).map(({ text, status }) => status < 300 || text)).toEqual([true, true])
  expect(await rocket.send("events", "before")).toMatchObject({ code: 0 })

  await admin.put("config/storage.reservePercent", { value: 100 })
  await admin.put("config/storage.reserveBytes", { value: 2 ** 50 })
  await until(async () => (await admin.ask("GET", "alarms")).text.includes("storage-reserve-reached"), "the alarm")
  expect((await overHttp()).map(({ status }) => status)).toEqual([503, 503])
  expect(await rocket.send("events", "refused")).toMatchObject({ code: 2, remark: expect.stringContaining("reserve") })
  expect(await rocket.pull("group", "events", 0)).toMatchObject({ next: 2 })
  const connection = rhea
    .create_container()
    .connect({ host: "127.0.0.1", port: broker.amqpPort, username: "guest", password: "guest", reconnect: false })
  connection.on("disconnected", () => {})
  onTestFinished(() => connection.close())
  const sender = connection.open_sender("/queues/jobs")
  await Promise.all([once(sender, "sender_open"), once(connection.open_receiver("/queues/jobs"), "message")])
  expect(sender.sendable()).toBe(false)

  const sendable = once(sender, "sendable")
  await admin.put("config/storage.reserveBytes", { value: 1 })
  await sendable
  sender.send({ body: "after", durable: true })
  await once(sender, "accepted")
  expect(await rocket.send("events", "after")).toMatchObject({ code: 0, extFields: { queueOffset: "2" } })
})
