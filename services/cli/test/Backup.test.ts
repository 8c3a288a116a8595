/**
 * A node is backed up while clients publish, killed in the middle of another backup, and restored elsewhere: what was acknowledged before
 * the backup began is there.
 */
import { existsSync } from "node:fs"
import { readFile, writeFile } from "node:fs/promises"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { connect, connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest"
import type { Broker } from "./cliProcess.js"
import { run, startBroker, temporaryDirectory } from "./cliProcess.js"

const timeout = 240_000

const free = ["kafka.tcp.port=0", "amqp.tcp.port=0", "mqtt.session.offlineMax=123456"].flatMap((each) => ["--set", each])
const alice = { username: "alice", password: "s3cret" }
const session = {
  ...alice,
  clientId: "reader",
  protocolVersion: 5,
  clean: false,
  properties: { sessionExpiryInterval: 3600 }
} as const

let directory: Awaited<ReturnType<typeof temporaryDirectory>>
const brokers: Array<Broker> = []
const started = async (name: string) => {
  const broker = await startBroker(join(directory.path, name), free)
  brokers.push(broker)
  return broker
}

beforeAll(async () => {
  directory = await temporaryDirectory()
}, timeout)
afterAll(async () => {
  for (const broker of brokers) await broker.stop("SIGKILL")
  await directory?.remove()
}, timeout)

/** Publishes one number after the other until the connection ends. */
const publishing = (broker: Broker) => {
  const client = connect(`mqtt://127.0.0.1:${broker.mqttPort}`, { ...alice, reconnectPeriod: 0 })
  const state = { acknowledged: 0, client }
  let next = 0
  client.on("error", () => {})
  const publish = () => {
    const payload = String(next++).padEnd(4000)
    client.publish("numbers/n", payload, { qos: 1 }, (error) => {
      if (error !== undefined && error !== null) return
      state.acknowledged++
      publish()
    })
  }
  client.once("connect", () => {
    for (let each = 0; each < 10; each++) publish()
  })
  return state
}

describe("backup", { timeout }, () => {
  it("of a node that is at work is whole, and one that is cut off is none", async () => {
    const [whole, cut] = [join(directory.path, "whole"), join(directory.path, "cut")]
    const broker = await started("first")
    await broker.run(["user", "add", "alice", "--password", "s3cret"])
    await broker.run(["topic", "create", "kept", "--mqtt-filter", "numbers/#"])
    await broker.run(["connector", "webhook", "hook", "http://127.0.0.1:1/", "--filter", "unused/#"])
    const reader = await connectAsync(`mqtt://127.0.0.1:${broker.mqttPort}`, session)
    await reader.subscribeAsync("numbers/#", { qos: 1 })
    await reader.endAsync()
    const publisher = publishing(broker)
    await vi.waitFor(() => expect(publisher.acknowledged).toBeGreaterThan(1000), 60_000)
    const before = publisher.acknowledged
    const made = await broker.run(["backup", whole])
    expect(made).toMatchObject({ code: 0, stderr: "" })
    expect(publisher.acknowledged).toBeGreaterThan(before)
    const slow = broker.run(["backup", cut, "--megabytes-per-second", "1"])
    await vi.waitFor(() => expect(existsSync(join(`${cut}.unfinished`, "shards", "catalog"))).toBe(true), 60_000)
    await broker.stop("SIGKILL")
    publisher.client.end(true)
    expect(await slow).toMatchObject({ code: 1, stderr: expect.stringContaining("backup failed") })
    expect([cut, `${cut}.unfinished`].map(existsSync)).toEqual([false, false])

    const second = join(directory.path, "second")
    const restored = await run(["restore", whole, "--data-dir", second])
    expect(restored).toMatchObject({ code: 0, stdout: expect.stringContaining("topics: 2, users: 1") })
    expect(restored.stdout).toContain("connector hook")
    expect((await run(["restore", whole, "--data-dir", second])).stderr).toContain("already contains data")
    expect(await readFile(join(whole, "settings.yaml"), "utf8")).toContain("mqtt.session.offlineMax: 123456")
    expect(JSON.parse(await readFile(join(whole, "backup.json"), "utf8")).clusterId).toMatch(/^[\w-]+$/)
    const again = await started("second")
    expect((await again.run(["connector", "show", "hook"])).stdout).toContain("paused since the restore")
    expect((await again.run(["connector", "resume", "--restored"])).stdout).toBe("Resumed hook.\n")
    expect((await again.run(["connector", "show", "hook"])).stdout).toContain("running")
    const returned = connect(`mqtt://127.0.0.1:${again.mqttPort}`, session)
    const numbers: Array<number> = []
    returned.on("message", (_, payload) => numbers.push(Number(payload.toString())))
    await vi.waitFor(() => expect(numbers.length).toBeGreaterThanOrEqual(before), 60_000)
    returned.end(true)
    // Ten were on their way at a time: up to those the numbers are without a gap.
    const unique = new Set(numbers)
    for (let number = 0; number < before - 10; number++) expect(unique.has(number)).toBe(true)
    expect((await again.run(["topic", "show", "kept"])).code).toBe(0)
  })

  it("asks the node for a rate below one megabyte as it was given", async () => {
    const urls: Array<string | undefined> = []
    const node = createServer((request, response) => {
      urls.push(request.url)
      response.writeHead(409).end()
    })
    await new Promise<void>((resolve) => node.listen(0, "127.0.0.1", resolve))
    onTestFinished(() => void node.close())
    const admin = `http://127.0.0.1:${(node.address() as AddressInfo).port}`
    await run(["backup", join(directory.path, "slow"), "--admin", admin, "--megabytes-per-second", "500KiB"])
    expect(urls).toContain("/api/v1/backup?bytesPerSecond=512000")
  })

  it("that is damaged, or not restored to its end, starts no node", async () => {
    const whole = join(directory.path, "whole")
    const target = join(directory.path, "third")
    const catalog = join(whole, "shards", "catalog")
    const bytes = await readFile(catalog)
    expect(await run(["backup", "verify", whole])).toMatchObject({ code: 0, stdout: expect.stringContaining("is complete") })
    await writeFile(catalog, Buffer.concat([bytes, Buffer.from("x")]))
    expect(await run(["backup", "verify", whole])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("shards/catalog differs")
    })
    expect((await run(["restore", whole, "--data-dir", target])).stderr).toContain("is damaged")
    expect((await run(["start", "--data-dir", target, ...free])).stderr).toContain("did not finish")
    await writeFile(catalog, bytes)
    expect((await run(["restore", whole, "--data-dir", target])).code).toBe(0)
  })
})
