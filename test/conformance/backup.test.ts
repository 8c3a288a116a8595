/**
 * Backup and restore of a node in two processes, with a topic in RocksDB.
 */
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { connect, connectAsync } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { until } from "../support/Until.js"

const fixture = (name: string) => fileURLToPath(new URL(`../../packages/network/test/fixtures/${name}`, import.meta.url))

const token = "token-of-the-tests"

const start = async (dataDir: string) => {
  const settings = {
    "cluster.rpc.port": await freePort(),
    "admin.token": token,
    // Only the first process may take this port.
    "admin.tls.port": await freePort(),
    "admin.tls.host": "127.0.0.1",
    "admin.tls.certFile": fixture("server.pem"),
    "admin.tls.keyFile": fixture("server.key.pem"),
    "kafka.tcp.enabled": false,
    "amqp.tcp.enabled": false,
    "log.level": "info"
  }
  const broker = await BrokerProcess.prepare({ dataDir, settings, startArguments: ["--processes", "2"] })
  onTestFinished(async () => void (await broker.stop()))
  await broker.start()
  await until(
    () => broker.output.match(/"serving"/g)?.length === 2,
    () => `both processes serve: ${broker.output}`
  )
  return broker
}

/** The kernel chooses the process of a connection. With so many sessions, a process has none in one run of a billion. */
const readers = Array.from({ length: 32 }, (_, index) => `reader-${index}`)

const publish = async ({ port }: BrokerProcess, text: string) => {
  for (const turn of [1, 2]) {
    const client = await connectAsync(`mqtt://127.0.0.1:${port}`)
    await client.publishAsync("news/a", `${text} ${turn}`, { qos: 2 })
    await client.endAsync()
  }
}

it("restores all processes and engines, and loses no new message although they were copied at different moments", {
  timeout: 180_000
}, async () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-backup-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const [early, late, restored] = [join(folder, "early"), join(folder, "late"), join(folder, "restored")]
  const first = await start(join(folder, "first"))
  const succeeded = { code: 0, stderr: "" }
  expect(
    await first.command("topic", "create", "kept", "--engine", "rocksdb", "--mqtt-filter", "news/#", "--token", token)
  ).toMatchObject(succeeded)
  for (const clientId of readers) {
    const reader = await connectAsync(`mqtt://127.0.0.1:${first.port}`, { clientId, clean: false })
    await reader.subscribeAsync("news/#", { qos: 2 })
    await reader.endAsync()
  }
  await publish(first, "before")
  expect(await first.command("backup", early, "--token", token)).toMatchObject(succeeded)
  await publish(first, "between")
  expect(await first.command("backup", late, "--token", token)).toMatchObject(succeeded)
  await first.stop()
  cpSync(join(late, "process-2"), join(early, "process-2"), { recursive: true })

  expect((await first.command("restore", early, "--data-dir", restored, "--set", "node.id=2")).stderr).toContain("node.id=1")
  expect((await first.command("restore", early, "--data-dir", restored)).stdout).toContain("--processes 2")
  const second = await start(restored)
  await publish(second, "after")
  const wanted = ["before 1", "before 2", "after 1", "after 2"]
  for (const clientId of readers) {
    const heard = new Set<string>()
    const reader = connect(`mqtt://127.0.0.1:${second.port}`, { clientId, clean: false, reconnectPeriod: 0 })
    reader.on("message", (_, payload) => heard.add(payload.toString()))
    await until(() => wanted.every((text) => heard.has(text)), `all messages for ${clientId}`)
    await reader.endAsync(true)
  }
  const { stdout } = await second.command("topic", "read", "kept", "--token", token)
  for (const text of wanted) expect(stdout).toContain(text)
})

it("does not count a backup as complete if the part of the second process is damaged", { timeout: 180_000 }, async () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-backup-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const dataDir = join(folder, "data")
  const [segments, lastBackup] = [join(dataDir, "process-2", "shards", "segments"), join(dataDir, "last-backup")]
  const backUp = (broker: BrokerProcess, name: string) => broker.command("backup", join(folder, name), "--token", token)
  const marker = "a record to damage"
  const segmentWithMarker = () =>
    readdirSync(segments)
      .map((name) => join(segments, name))
      .find((path) => readFileSync(path).includes(marker))
  let broker = await start(dataDir)
  for (const clientId of readers) {
    const reader = await connectAsync(`mqtt://127.0.0.1:${broker.port}`, { clientId, clean: false })
    await reader.subscribeAsync("news/#", { qos: 2 })
    await reader.endAsync()
  }
  await publish(broker, marker)
  // A restart moves the records from the write-ahead log to segments.
  while (segmentWithMarker() === undefined) {
    await broker.stop()
    broker = await start(dataDir)
  }
  expect(await backUp(broker, "sound")).toMatchObject({ code: 0 })
  expect(existsSync(lastBackup)).toBe(true)
  rmSync(lastBackup)

  const path = segmentWithMarker() as string
  const bytes = readFileSync(path)
  writeFileSync(path, bytes.fill("X", bytes.indexOf(marker), bytes.indexOf(marker) + 1), { flag: "r+" })
  expect((await backUp(broker, "damaged")).stderr).toContain("damaged")
  expect(existsSync(lastBackup)).toBe(false)
})
