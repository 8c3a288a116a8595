/**
 * While a store is down, what lives in it stays and is refused or waits. Everything else keeps working.
 */
import { rmSync } from "node:fs"
import { join } from "node:path"
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import { expect, it, onTestFinished } from "vitest"
import { S3Double, type S3Fault } from "../../packages/storage/test/S3Double.js"
import { isFull } from "../support/Full.js"
import { doubleAccess, s3Settings } from "../support/S3Topics.js"
import { until } from "../support/Until.js"
import { allProtocols } from "./AllProtocols.js"

const start = async () => {
  const s3 = await S3Double.start()
  onTestFinished(() => s3.stop())
  const world = await allProtocols({ ...s3Settings(doubleAccess(s3), "outage"), "storage.tier.store": "s3" })
  onTestFinished(() => world.broker.remove())
  await world.putTopic("far", { engine: "s3", mqttFilter: "far/#" })
  await world.putTopic("near", { mqttFilter: "near/#" })
  expect(await world.produce("far", "before")).toBe(0)
  const othersWork = async () => {
    const [mqtt, amqp] = [await world.mqtt(), await world.amqp()]
    for (const topic of ["unbound", "unbound", "near"]) {
      await mqtt.publishAsync(topic, "x", { qos: 1 })
      amqp.publish("amq.topic", topic, Buffer.from("x"), { persistent: true })
      await amqp.waitForConfirms()
    }
    expect(await world.produce("near", "x")).toBe(0)
    expect((await fetch(`${world.broker.adminUrl}/health/ready`)).status).toBe(200)
  }
  return { ...world, s3, othersWork }
}

const faults: ReadonlyArray<S3Fault> = isFull ? ["expired", "gone", "silent", "unrouted"] : ["expired"]

it.each(faults)("a broker starts while its store is down (%s), and has all when it is back", async (fault) => {
  const { broker, first, mqtt, othersWork, produce, s3 } = await start()
  await broker.kill9()
  s3.fault = () => fault
  if (fault === "gone") rmSync(join(broker.dataDir, "s3-cache"), { recursive: true })
  await broker.start()
  const client = await mqtt()
  const isStored = () =>
    client.publishAsync("far", "x", { qos: 1 }).then(
      () => true,
      () => false
    )
  expect(await isStored()).toBe(false)
  expect(await produce("far", "refused")).toBe(ErrorCode.kafkaStorageError)
  await othersWork()
  s3.recover()
  await until(isStored, "the bound topic opens", 30_000)
  expect(await first("far")).toMatchObject({ value: "before" })
})

it.runIf(isFull)("a move that is asked for while the store is down is made when it is back", async () => {
  const { broker, first, produce, putTopic, s3 } = await start()
  await putTopic("idle", { engine: "s3" })
  await produce("idle", "before")
  await broker.kill9()
  s3.fault = () => "gone"
  await broker.start()
  expect(await broker.command("topic", "alter", "idle", "--engine", "file")).toMatchObject({ code: 0 })
  await until(() => broker.output.includes("cannot be moved"), "the move fails")
  s3.recover()
  await until(() => broker.output.includes("moved from s3 to file"), "the move ends", 30_000)
  expect(await first("idle")).toMatchObject({ value: "before" })
})

it("only those who publish to a store that has gone down wait for it", async () => {
  const { broker, mqtt, othersWork, s3 } = await start()
  s3.fault = () => "expired"
  const client = await mqtt()
  // More than may wait in the engine: none is refused only if the client is slowed down.
  const payload = Buffer.alloc(512 * 1024)
  const published = Promise.all(Array.from({ length: 140 }, () => client.publishAsync("far", payload, { qos: 1 })))
  const alarms = async () => (await fetch(`${broker.adminUrl}/api/v1/alarms`)).text()
  await until(async () => (await alarms()).includes("object-store-away"), "the alarm", 30_000)
  await othersWork()
  s3.recover()
  await published
})
