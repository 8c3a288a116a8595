/**
 * Messages and secrets that a test gives to a broker by all protocols, and the search for them in what the broker has stored.
 */
import { randomBytes } from "node:crypto"
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { connect as connectAmqp } from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { connect, connectAsync } from "mqtt"
import { expect, onTestFinished } from "vitest"
import type { BrokerProcess } from "./BrokerProcess.js"
import { until } from "./Until.js"

/** In each payload, key, header, MQTT topic and user name. */
export const marker = "CONFIDENTIAL"

export const temporaryFolder = (): string => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-secrets-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

export const newMasterKey = (): string => randomBytes(32).toString("base64")

export const keyFileWith = (...keys: ReadonlyArray<string>): string => {
  const path = join(temporaryFolder(), "master.key")
  writeFileSync(path, keys.join("\n"))
  return path
}

/** By path. Files may go while the broker runs. */
export const filesBelow = (folder: string): ReadonlyArray<readonly [string, Buffer]> =>
  readdirSync(folder, { recursive: true, encoding: "utf8" }).flatMap((name) => {
    try {
      return statSync(join(folder, name)).isFile() ? [[name, readFileSync(join(folder, name))] as const] : []
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return []
      throw error
    }
  })

/** The names of those that show the marker, a password hash, or one of `more`. */
export const revealing = (files: ReadonlyArray<readonly [string, Buffer]>, ...more: ReadonlyArray<string | Buffer>) =>
  files.filter(([, bytes]) => [marker, "passwordHash", ...more].some((text) => bytes.includes(text))).map(([name]) => name)

export const admin = async ({ adminUrl }: BrokerProcess, method: string, path: string, body?: unknown) => {
  const response = await fetch(`${adminUrl}/api/v1/${path}`, { method, body: body === undefined ? null : JSON.stringify(body) })
  const text = await response.text()
  expect(response.status, text).toBeLessThan(300)
  return text === "" ? undefined : JSON.parse(text)
}

const amqpUrl = ({ amqpPort }: BrokerProcess, round: string) =>
  `amqp://${marker}-${round}:${marker}-password@127.0.0.1:${amqpPort}/${round}`
const mqttUrl = ({ port }: BrokerProcess) => `mqtt://127.0.0.1:${port}`

/** One of each kind of stored thing, named after `round`. `topics` are there already. */
export const storeSecrets = async (broker: BrokerProcess, round: string, topics: ReadonlyArray<string>): Promise<void> => {
  const text = `${marker}-${round}`
  await admin(broker, "PUT", `tenants/${round}`, {})
  await admin(broker, "PUT", `users/${text}?tenant=${round}`, { password: `${marker}-password`, superuser: true })
  const away = await connectAsync(mqttUrl(broker), { clientId: text, clean: false })
  await away.subscribeAsync(`${text}/queued`, { qos: 1 })
  await away.endAsync()
  const publisher = await connectAsync(mqttUrl(broker))
  await publisher.publishAsync(`${text}/queued`, `${text} queued`, { qos: 1 })
  await publisher.publishAsync(`${text}/retained`, `${text} retained`, { qos: 1, retain: true })
  await publisher.endAsync()
  const kafka = new Kafka({ brokers: [`127.0.0.1:${broker.kafkaPort}`], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  for (const topic of topics) await producer.send({ topic, messages: [{ key: text, value: text, headers: { [text]: text } }] })
  await producer.disconnect()
  const amqp = await connectAmqp(amqpUrl(broker, round))
  const channel = await amqp.createConfirmChannel()
  await channel.assertQueue(round)
  channel.sendToQueue(round, Buffer.from(text), { persistent: true })
  await channel.waitForConfirms()
  await amqp.close()
}

/** Consumes what was queued. */
export const expectSecrets = async (broker: BrokerProcess, round: string, topics: ReadonlyArray<string>): Promise<void> => {
  const text = `${marker}-${round}`
  expect(JSON.stringify(await admin(broker, "GET", `users?tenant=${round}`))).toContain(text)
  const heard = new Set<string>()
  const back = connect(mqttUrl(broker), { clientId: text, clean: false }).on("message", (_, payload) =>
    heard.add(String(payload))
  )
  await back.subscribeAsync(`${text}/retained`)
  await until(() => heard.has(`${text} queued`) && heard.has(`${text} retained`), `the MQTT messages of ${round}`)
  await back.endAsync()
  for (const topic of topics) {
    const { records } = await admin(broker, "GET", `topics/${topic}/records?key=${text}`)
    expect(records, topic).toMatchObject([{ key: text, payloadBase64: btoa(text) }])
  }
  const amqp = await connectAmqp(amqpUrl(broker, round))
  const message = await (await amqp.createChannel()).get(round, { noAck: true })
  expect(message && String(message.content)).toBe(text)
  await amqp.close()
}
