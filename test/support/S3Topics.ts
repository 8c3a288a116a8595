/**
 * What users do with topics in S3, over whatever S3 server is there.
 */
import { rmSync } from "node:fs"
import { connect } from "amqplib"
import mqttClient from "mqtt"
import { expect } from "vitest"
import { kafkajsClient } from "../conformance/kafka/Kafkajs.js"
import { BrokerProcess, freePort, type Settings } from "./BrokerProcess.js"

export interface S3Access {
  readonly endpoint: string
  readonly bucket: string
  readonly accessKeyId: string
  readonly secretAccessKey: string
}

export const doubleAccess = ({ endpoint }: Pick<S3Access, "endpoint">): S3Access => ({
  endpoint,
  bucket: "bucket",
  accessKeyId: "key",
  secretAccessKey: "secret"
})

export const s3Settings = ({ accessKeyId, bucket, endpoint, secretAccessKey }: S3Access, prefix: string): Settings => ({
  "storage.s3.endpoint": endpoint,
  "storage.s3.bucket": bucket,
  "storage.s3.prefix": prefix,
  "storage.s3.accessKeyId": accessKeyId,
  "storage.s3.secretAccessKey": secretAccessKey,
  "storage.s3.gatherMs": 20
})

/** A topic that clients of all protocols fill is found by a broker that knows nothing but the bucket. */
export const survivesItsBroker = (access: S3Access, prefix: string, away?: (isAway: boolean) => void): Promise<void> =>
  survivesWith(s3Settings(access, prefix), away)

/** The same in the object store that the settings name. */
export const survivesWith = async (store: Settings, away?: (isAway: boolean) => void): Promise<void> => {
  const [kafkaPort, amqpPort] = [await freePort(), await freePort()]
  const settings = {
    ...store,
    "kafka.tcp.port": kafkaPort,
    "amqp.tcp.port": amqpPort,
    "kafka.groups.initialDelayMs": 0
  }
  const broker = await BrokerProcess.start({ settings })
  const done = async (...args: ReadonlyArray<string>) => {
    const { code, stderr, stdout } = await broker.command(...args)
    expect([code, stderr]).toEqual([0, ""])
    return stdout
  }
  /** Where the topic begins and ends, and a value in it, as a Kafka consumer finds them. */
  const valueAt = (offset: number) => kafkajsClient.seek({ port: kafkaPort }, "logs", offset)
  const holds = async (...values: ReadonlyArray<string>) => {
    for (const [offset, value] of values.entries()) expect(await valueAt(offset)).toEqual([0, values.length, value])
  }
  try {
    const refused = await broker.command("topic", "create", "late", "--engine", "s3", "--durability", "interval")
    expect([refused.code, refused.stderr]).toEqual([2, expect.stringContaining("engine s3 acknowledges only stored writes")])
    await done("topic", "create", "logs", "--engine", "s3", "--mqtt-filter", "logs/#")
    const mqtt = await mqttClient.connectAsync(`mqtt://127.0.0.1:${broker.port}`)
    away?.(true)
    let isStored = away === undefined
    const published = mqtt.publishAsync("logs/a", "by MQTT", { qos: 1 }).then(() => expect(isStored).toBe(true))
    const other = await mqttClient.connectAsync(`mqtt://127.0.0.1:${broker.port}`)
    await other.publishAsync("others", "go on", { qos: 1 })
    await other.endAsync()
    isStored = true
    away?.(false)
    await published
    await mqtt.endAsync()
    await kafkajsClient.produce({ port: kafkaPort }, "logs", [["gzip", ["by Kafka"]]])
    const amqp = await connect(`amqp://guest:guest@127.0.0.1:${amqpPort}`)
    const channel = await amqp.createConfirmChannel()
    channel.publish("amq.topic", "logs.b", Buffer.from("by AMQP"))
    await channel.waitForConfirms()
    await amqp.close()
    await holds("by MQTT", "by Kafka", "by AMQP")
    await broker.kill9()
    rmSync(broker.dataDir, { recursive: true })
    await broker.start()
    expect(JSON.parse(await done("topic", "list", "--json"))).toEqual([])
    expect(JSON.parse(await done("storage", "open", "--json"))).toEqual([
      { tenant: "default", name: "logs", engine: "s3", state: "opened" }
    ])
    await holds("by MQTT", "by Kafka", "by AMQP")
    expect(JSON.parse(await done("topic", "show", "logs", "--json"))).toMatchObject({ mqttFilter: "logs/#", engine: "s3" })
    await kafkajsClient.produce({ port: kafkaPort }, "logs", [["none", ["goes on"]]])
    expect(await valueAt(3)).toEqual([0, 4, "goes on"])
    expect(JSON.parse(await done("storage", "open", "--json"))).toMatchObject([{ name: "logs", state: "known" }])
    await done("topic", "delete", "logs")
    expect(await broker.stop()).toBe(0)
  } finally {
    await broker.remove()
  }
}
