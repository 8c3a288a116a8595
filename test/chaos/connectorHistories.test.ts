/**
 * Connectors after a restore, a recovery and the rollback of a data directory, each of which uses offsets again.
 */
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { parquetReadObjects } from "hyparquet"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { isFull } from "../support/Full.js"
import { adminOf, producerAt, webhookServer } from "../support/Pipelines.js"
import { until } from "../support/Until.js"

const scratch = () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-histories-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

const started = async (dataDir?: string) => {
  const broker = await BrokerProcess.start({ hasAllProtocols: true, ...(dataDir !== undefined && { dataDir }) })
  onTestFinished(() => broker.remove())
  return broker
}

const send = async ({ kafkaPort }: BrokerProcess, topic: string, values: string, partitions = 1) => {
  const producer = await producerAt(kafkaPort)
  await producer.send({ topic, messages: [...values].map((value, at) => ({ value, partition: at % partitions })) })
  await producer.disconnect()
}

const sorted = (values: Iterable<string>) => [...values].sort().join("")
const becomes = (ask: () => Promise<string> | string, wanted: string) => expect.poll(ask, { timeout: 60_000 }).toBe(wanted)

const valuesIn = async (folder: string) => {
  const names = existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: "utf8" }) : []
  const files = names.filter((name) => name.endsWith(".parquet")).map((name) => new Uint8Array(readFileSync(join(folder, name))))
  const rows = await Promise.all(files.map(({ buffer }) => parquetReadObjects({ file: buffer })))
  return sorted(rows.flat().map((row) => row["_value"]))
}

/** `first`: the first request with each idempotency key, as a server that honours the keys keeps them. */
const idempotentServer = async () => {
  const { host, taken } = await webhookServer()
  const first = () => sorted(new Map(taken.toReversed().map(({ body, headers }) => [headers["idempotency-key"], body])).values())
  return { url: `http://${host}`, first }
}

it("after a restore, connectors wait until they are resumed, and then send the records at reused offsets", async () => {
  const [root, hook, broker] = [scratch(), await idempotentServer(), await started()]
  const [files, backup, dataDir] = ["files", "backup", "restored"].map((name) => join(root, name))
  const haveAll = (all: string) => Promise.all([becomes(() => valuesIn(files), all), becomes(hook.first, all)])
  await adminOf(broker).put("topics/orders", { partitions: 1 })
  await adminOf(broker).put("connectors/files", { type: "parquet", folder: files, topic: "orders", flushSeconds: 1 })
  await adminOf(broker).put("connectors/hook", { type: "webhook", url: hook.url, topic: "orders" })
  await send(broker, "orders", "a")
  await haveAll("a")
  expect((await broker.command("backup", backup)).code).toBe(0)
  await send(broker, "orders", "bc")
  await haveAll("abc")
  await broker.kill9()
  expect((await broker.command("restore", backup, "--data-dir", dataDir)).code).toBe(0)
  const restored = await started(dataDir)
  await send(restored, "orders", "def")
  const paused = { isPausedByRestore: true, status: { sent: 0 } }
  expect(await adminOf(restored).call("GET", "connectors")).toMatchObject([paused, paused])
  expect((await restored.command("connector", "resume", "--restored")).stdout).toBe("Resumed files, hook.\n")
  await haveAll("abcdef")
})

it.runIf(isFull)("two restores of one backup and a rolled back directory deliver each record once", async () => {
  const [root, hook, remote] = [scratch(), await idempotentServer(), await started()]
  const [files, backup, snapshot] = ["files", "backup", "snapshot"].map((name) => join(root, name))
  let broker = await started()
  const copied = async () => sorted(await adminOf(broker).records("copy"))
  const publish = async (values: string, all: string) => {
    await Promise.all([send(broker, "orders", values), send(remote, "orders", values)])
    await Promise.all([becomes(() => valuesIn(files), all), becomes(hook.first, all), becomes(copied, all)])
  }
  const admin = adminOf(broker)
  for (const one of [admin, adminOf(remote)]) await one.put("topics/orders", { partitions: 1 })
  await admin.put("connectors/files", { type: "parquet", folder: files, topic: "orders", flushSeconds: 1 })
  await admin.put("connectors/hook", { type: "webhook", url: hook.url, topic: "orders" })
  const url = `kafka://127.0.0.1:${remote.kafkaPort}`
  await admin.put("connectors/in", { type: "kafka", url, remoteTopic: "orders", intoTopic: "copy" })
  await publish("ab", "ab")
  expect((await broker.command("backup", backup)).code).toBe(0)
  await publish("cde", "abcde")
  for (const [values, all] of [
    ["fg", "abcdefg"],
    ["hijk", "abcdefghijk"]
  ]) {
    await broker.kill9()
    const dataDir = join(root, values)
    expect(await broker.command("restore", backup, "--data-dir", dataDir)).toMatchObject({ code: 0 })
    broker = await started(dataDir)
    expect((await broker.command("connector", "resume", "--restored")).code).toBe(0)
    await publish(values, all)
    const { errors } = await adminOf(broker).status("connectors/files", () => true)
    expect(errors).toMatchObject([{ message: expect.stringContaining("has a new history from offset 2 on") }])
  }

  await broker.stop()
  cpSync(broker.dataDir, snapshot, { recursive: true })
  await broker.start()
  await publish("lm", "abcdefghijklm")
  await broker.kill9()
  broker = await started(snapshot)
  await send(broker, "orders", "nop")
  await becomes(() => valuesIn(files), "abcdefghijklmnop")
})

it.runIf(isFull)("a webhook alone gives new ids to the records of a directory that was rolled back", async () => {
  const [snapshot, hook, broker] = [join(scratch(), "snapshot"), await idempotentServer(), await started()]
  await adminOf(broker).put("topics/orders", { partitions: 1 })
  await adminOf(broker).put("connectors/hook", { type: "webhook", url: hook.url, topic: "orders" })
  await send(broker, "orders", "ab")
  await becomes(hook.first, "ab")
  await broker.stop()
  cpSync(broker.dataDir, snapshot, { recursive: true })
  await broker.start()
  await send(broker, "orders", "cd")
  await becomes(hook.first, "abcd")
  await broker.kill9()
  await send(await started(snapshot), "orders", "efg")
  await becomes(hook.first, "abcdefg")
})

it.runIf(isFull)("a rollback is found although the node restarts before it reaches the Parquet target", async () => {
  const [root, broker] = [scratch(), await started()]
  const [files, aside, snapshot] = ["files", "aside", "snapshot"].map((name) => join(root, name))
  await adminOf(broker).put("topics/orders", { partitions: 1 })
  await adminOf(broker).put("connectors/files", { type: "parquet", folder: files, topic: "orders", flushSeconds: 1 })
  await send(broker, "orders", "ab")
  await becomes(() => valuesIn(files), "ab")
  await broker.stop()
  cpSync(broker.dataDir, snapshot, { recursive: true })
  await broker.start()
  await send(broker, "orders", "cd")
  await becomes(() => valuesIn(files), "abcd")
  await broker.kill9()
  // A file in the place of the folder makes the target unreachable.
  renameSync(files, aside)
  writeFileSync(files, "")
  const rolledBack = await started(snapshot)
  await send(rolledBack, "orders", "efg")
  await rolledBack.kill9()
  rmSync(files)
  renameSync(aside, files)
  await rolledBack.start()
  await becomes(() => valuesIn(files), "abcdefg")
})

it.runIf(isFull)("a Parquet connector that a copy lacks is created again after a restart", async () => {
  const [root, broker] = [scratch(), await started()]
  const [files, snapshot] = ["files", "snapshot"].map((name) => join(root, name))
  const options = { type: "parquet", folder: files, topic: "orders", flushSeconds: 1 }
  await adminOf(broker).put("topics/orders", { partitions: 1 })
  await send(broker, "orders", "ab")
  await broker.stop()
  cpSync(broker.dataDir, snapshot, { recursive: true })
  await broker.start()
  await send(broker, "orders", "cd")
  await adminOf(broker).put("connectors/files", options)
  await becomes(() => valuesIn(files), "abcd")
  await broker.kill9()
  const rolledBack = await started(snapshot)
  await send(rolledBack, "orders", "efg")
  await rolledBack.kill9()
  await rolledBack.start()
  await adminOf(rolledBack).put("connectors/files", options)
  await becomes(() => valuesIn(files), "abcdefg")
})

it.runIf(isFull)("a Parquet connector that a backup lacks waits until the operator decides", async () => {
  const [root, broker] = [scratch(), await started()]
  const [files, backup, dataDir] = ["files", "backup", "restored"].map((name) => join(root, name))
  const options = { type: "parquet", folder: files, topic: "orders", flushSeconds: 1 }
  const [kept, lost] = ["a".repeat(50), "b".repeat(500)]
  await adminOf(broker).put("topics/orders", { partitions: 1 })
  await send(broker, "orders", kept)
  expect((await broker.command("backup", backup)).code).toBe(0)
  await send(broker, "orders", lost)
  await adminOf(broker).put("connectors/files", options)
  await becomes(() => valuesIn(files), kept + lost)
  await broker.kill9()
  expect(await broker.command("restore", backup, "--data-dir", dataDir)).toMatchObject({ code: 0 })
  const restored = await started(dataDir)
  await send(restored, "orders", "c")
  await adminOf(restored).put("connectors/files", options)
  await adminOf(restored).status("connectors/files", ({ errors }) => JSON.stringify(errors).includes("set connectors.undecided"))
  expect(await restored.command("config", "set", "connectors.undecidedRecords", "skip")).toMatchObject({ code: 0 })
  await becomes(() => valuesIn(files), `${kept}${lost}c`)
})

it.runIf(isFull)("partitions that a recovery has emptied are sent under new ids, and are copied again", async () => {
  const [hook, remote] = [await idempotentServer(), await started()]
  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  const node = cluster.node(1)
  const admin = adminOf(node)
  const copied = async () => sorted(await admin.records("copy").catch(() => []))
  const isReplicated = async () => {
    const { body } = await admin.ask("GET", "cluster/groups")
    return Array.isArray(body) && body.length >= 3 && body.every(({ inSync }) => inSync.length === 3)
  }
  await until(isReplicated, "all groups have three replicas", 90_000)
  await adminOf(remote).put("topics/orders", { partitions: 3 })
  for (const name of ["orders", "copy"]) await admin.put(`topics/${name}`, { partitions: 3, replicas: 1 })
  await send(node, "orders", "xyz", 3)
  await admin.put("connectors/hook", { type: "webhook", url: hook.url, topic: "orders" })
  const url = `kafka://127.0.0.1:${remote.kafkaPort}`
  await admin.put("connectors/in", { type: "kafka", url, remoteTopic: "orders", intoTopic: "copy" })
  await Promise.all([send(node, "orders", "abc", 3), send(remote, "orders", "abc", 3)])
  await Promise.all([becomes(hook.first, "abc"), becomes(copied, "abc")])

  for (const nodeId of [3, 2]) await cluster.node(nodeId).kill9()
  await node.stop()
  expect(await node.command("cluster", "recover", "--yes", ...node.settingsFlags())).toMatchObject({
    code: 0
  })
  await node.start()
  await becomes(copied, "abc")
  await send(node, "orders", "defghi", 3)
  await becomes(hook.first, "abcdefghi")
})
