/**
 * MQTT.js over the QUIC stack of aioquic, against the broker's process.
 */
import { spawn } from "node:child_process"
import { randomBytes } from "node:crypto"
import { join } from "node:path"
import { Duplex, Readable, Writable } from "node:stream"
import { fileURLToPath } from "node:url"
import { connectAsync, type IClientOptions, MqttClient } from "mqtt"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { makeCertificates } from "../../support/Certificates.js"
import { until } from "../../support/Until.js"
import { installed } from "../installs.mjs"

const tls = makeCertificates()
let port: number
let broker: BrokerProcess

beforeAll(async () => {
  port = await freePort()
  const settings = { "mqtt.quic.enabled": true, "mqtt.quic.port": port }
  broker = await BrokerProcess.start({ tls, settings, startArguments: ["--processes", "2"] })
})
afterAll(async () => {
  await broker.stop()
  await broker.remove()
  tls.remove()
})

const relay = (alpn = "mqtt") => {
  const script = fileURLToPath(new URL("relay.py", import.meta.url))
  const child = spawn(join(installed("aioquic"), "bin", "python"), [script, String(port), tls.caFile, alpn])
  onTestFinished(() => void child.kill("SIGKILL"))
  let said = ""
  child.stderr.setEncoding("utf8").on("data", (text: string) => (said += text))
  return { child, said: () => said }
}

const connect = async (options: IClientOptions = {}) => {
  const { child, said } = relay()
  const stream = Duplex.fromWeb({ readable: Readable.toWeb(child.stdout), writable: Writable.toWeb(child.stdin) })
  const client = new MqttClient(() => stream, { protocolVersion: 5, reconnectPeriod: 0, ...options }).on("error", () => {})
  const received: Array<Buffer> = []
  client.on("message", (_, payload) => received.push(payload))
  await until(
    () => client.connected,
    () => `connected: ${said()}`
  )
  return { child, client, received, said }
}

const overTcp = async () => {
  const client = await connectAsync(`mqtt://127.0.0.1:${broker.port}`)
  onTestFinished(() => client.endAsync())
  return client
}

it("carries messages of every QoS and size, both ways, and counts them", async () => {
  const { client, received } = await connect()
  await client.subscribeAsync("sizes", { qos: 2 })
  const sent: Array<Buffer> = []
  for (const size of [0, 1, 1349, 70_000, 1_000_000]) {
    for (const qos of [0, 1, 2] as const) {
      sent.push(randomBytes(size))
      await client.publishAsync("sizes", sent.at(-1) as Buffer, { qos })
      await until(() => received.length === sent.length, `${size} bytes at QoS ${qos}`)
    }
  }
  expect(Buffer.concat(received).equals(Buffer.concat(sent))).toBe(true)
  expect(await (await fetch(`${broker.adminUrl}/metrics`)).text()).toMatch(/received_bytes_total\{transport="quic"\} \d{7}/)
})

it.each([
  ["with a new connection id", "SIGUSR1"],
  ["with the same connection id", "SIGUSR2"]
] as const)("keeps the session over twenty changes of address %s", async (_, signal) => {
  const { child, client, received, said } = await connect()
  const other = await overTcp()
  await client.subscribeAsync(signal, { qos: 1 })
  for (let move = 1; move <= 20; move++) {
    child.kill(signal)
    await until(() => said().includes(`moved ${move}\n`), said)
    await other.publishAsync(signal, String(move), { qos: 1 })
    await until(
      () => received.length === move,
      () => `the message after move ${move}: ${said()}`
    )
    await client.publishAsync("back", "", { qos: 1 })
  }
  expect(said()).not.toMatch(/closed|no spare/)
})

it("publishes the will of a client that closes the connection without DISCONNECT", async () => {
  const other = await overTcp()
  await other.subscribeAsync("will")
  const { child } = await connect({ will: { topic: "will", payload: Buffer.from("gone") } })
  child.stdin.end()
  expect(await new Promise((resolve) => other.on("message", (_, payload) => resolve(String(payload))))).toBe("gone")
})

it("refuses another ALPN with no_application_protocol", async () => {
  const { said } = relay("h3")
  await until(() => said().includes("closed"), said)
  expect(said()).toContain("closed 0x178")
})

it("tells its clients that it stops", async () => {
  const { client } = await connect()
  const told = new Promise((resolve) => client.on("disconnect", ({ reasonCode }) => resolve(reasonCode)))
  expect(await broker.stop()).toBe(0)
  expect(await told).toBe(0x8b)
})
