/**
 * Makes the frozen data of a release: `node test/conformance/frozen/freeze.mjs RELEASE PATH_OF_ITS_COMMAND`. Never make an archive again.
 *
 * Every archive has a topic with records and a retained message. From 0.5.0 on it also has a queue, and from 0.6.0 on rules and connectors.
 * Nothing in it expires. The targets of the connectors do not exist.
 */
import { execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import process from "node:process"
import { setTimeout as sleep } from "node:timers/promises"
import { fileURLToPath } from "node:url"
import { connect } from "amqplib"
import { connectAsync } from "mqtt"

const [release, bin] = process.argv.slice(2)
const minor = Number(release.split(".")[1])
const directory = mkdtempSync(join(tmpdir(), "effectmq-freeze-"))
const broker = spawn(process.execPath, [bin, "start", "--data-dir", directory], { stdio: "inherit" })

const put = async (path, body) => {
  const request = { method: "PUT", headers: { "content-type": "application/json" }, body: JSON.stringify(body) }
  const response = await fetch(`http://127.0.0.1:9644/api/v1/${path}`, request)
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
}

const isReady = () =>
  fetch("http://127.0.0.1:9644/health/ready").then(
    ({ ok }) => ok,
    () => false
  )
const hundredYearsMs = 100 * 365 * 86_400_000

try {
  while (broker.exitCode === null && !(await isReady())) await sleep(100)
  await put("topics/orders", { partitions: 1, mqttFilter: "orders/#", retentionMs: hundredYearsMs })
  const client = await connectAsync("mqtt://127.0.0.1:1883")
  for (let count = 0; count < 10; count++) await client.publishAsync("orders/new", `order ${count}`, { qos: 1 })
  await client.publishAsync("state/lamp", "grün", { qos: 1, retain: true })
  await client.endAsync()
  if (minor >= 5) {
    const connection = await connect("amqp://127.0.0.1:5672")
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue("jobs", { durable: true, arguments: { "x-queue-type": "quorum" } })
    for (let count = 0; count < 10; count++) channel.sendToQueue("jobs", Buffer.from(`job ${count}`), { persistent: true })
    await channel.waitForConfirms()
    await connection.close()
  }
  if (minor >= 6) {
    const webhook = { type: "webhook", url: "http://127.0.0.1:1/", topic: "orders" }
    await put("connectors/plain", webhook)
    await put("connectors/templated", { ...webhook, body: '{"order":${payload}}' })
    const actions = [{ to: "mqtt", topic: "out", payload: '{"order":${payload}}' }]
    await put("rules/wrap", { sql: 'SELECT payload FROM "orders/#"', actions })
  }
  if (minor >= 7) {
    await put("connectors/rows", {
      type: "postgres",
      url: "postgres://user@127.0.0.1:1/shop",
      topic: "orders",
      table: "orders",
      upsertKeys: ["id"]
    })
  }
  broker.kill("SIGKILL")
  await once(broker, "exit")
  const archive = fileURLToPath(new URL(`${release}.tgz`, import.meta.url))
  // The files of the write-ahead log are mostly zeros. The ballast is random, and holds no data.
  execFileSync(
    "sh",
    ["-c", 'find . -type f -exec fallocate --dig-holes {} \\; && tar --sparse --exclude=disk-ballast -czf "$0" .', archive],
    { cwd: directory }
  )
} finally {
  broker.kill("SIGKILL")
  rmSync(directory, { recursive: true })
}
