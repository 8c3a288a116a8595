/**
 * A replicated cluster of the previous release is upgraded node by node under the load of all protocols. After each step another node is
 * killed, so that groups fail over while both releases run. Nothing that was acknowledged is lost, and the compatibility level stays.
 * The cluster then goes back to the previous release in the same way. That release also has to recover what a crash of this one has left.
 */
import { newestLevel, previousLevel, previousRelease } from "@effectmq/schemas/metadata/CompatibilityLevel"
import { version as ownVersion } from "@effectmq/schemas/Version"
import { expect, it, onTestFinished } from "vitest"
import { thaw } from "../conformance/frozen/FrozenData.js"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { Broker } from "../support/MirrorSites.js"
import { buildRelease, hasRelease, lastOnEffect3 } from "../support/Releases.js"
import { RetainedLoad } from "./RetainedLoad.js"
import { type LoadedClusterOptions, underLoad } from "./underLoad.js"

/** The new release creates these before the cluster goes back. */
const definitions = {
  "tenants/later": {},
  "topics/later": { partitions: 3 },
  "amqp/queues/later": {},
  "connectors/later": { type: "webhook", url: "http://127.0.0.1:1/", topic: "later", isPaused: true },
  "rules/later": { sql: 'SELECT topic FROM "later"', actions: [{ to: "topic", topic: "later" }] }
}

const upgradeAndGoBack = async (options: Pick<LoadedClusterOptions, "bin" | "settings">) => {
  const { cluster, load, settled, well, without } = await underLoad({ nodes: 3, ...options })
  const retained = new RetainedLoad(() => Array.from(well, (nodeId) => cluster.node(nodeId)))
  const compatibility = (nodeId: number, method: string, body?: object) =>
    cluster.call(nodeId, method, "cluster/compatibility", body)
  const replace = async (nodeId: number, versionBefore: string, bin: string | undefined, crashes = false) => {
    const node = cluster.node(nodeId)
    await settled()
    await retained.progress()
    expect((await cluster.call(nodeId, "GET", "status")).body).toMatchObject({ version: versionBefore })
    node.bin = bin
    await without(
      nodeId,
      () => (crashes ? node.kill9() : node.stop()),
      () => node.start()
    )
    await settled()
    expect((await compatibility(nodeId, "GET")).body).toMatchObject({ level: previousLevel })
  }
  const killNext = (nodeId: number) => {
    const other = (nodeId % 3) + 1
    return without(
      other,
      () => cluster.node(other).kill9(),
      () => cluster.node(other).start()
    )
  }
  for (const nodeId of cluster.nodeIds) {
    await replace(nodeId, previousRelease, undefined)
    if (nodeId < 3)
      expect((await compatibility(nodeId, "PUT", { level: newestLevel })).body).toMatchObject({ error: "UpgradeNeeded" })
    await killNext(nodeId)
  }
  await settled()
  for (const [path, body] of Object.entries(definitions))
    expect((await cluster.call(1, "PUT", path, body)).status, path).toBeLessThan(300)
  for (const nodeId of cluster.nodeIds) {
    await replace(nodeId, ownVersion, options.bin, nodeId === 2)
    await killNext(nodeId)
  }
  await settled()
  for (const path of Object.keys(definitions)) expect((await cluster.call(1, "GET", path)).status, path).toBe(200)
  await settled()
  await retained.verify()
  await load.verify()
}

const settings = { "registry.http.port": 0, "amqp.http.port": 0, "node.warmUp": false }

it.runIf(hasRelease(lastOnEffect3))(
  "a cluster of 0.10.0 is upgraded and goes back, with failovers while both releases run",
  { timeout: 900_000 },
  async () => upgradeAndGoBack({ bin: await buildRelease(lastOnEffect3), settings })
)

/** 0.10.0 does not describe these. They can only have their defaults. */
const configsOfKafka44 = [
  "errors.deadletterqueue.group.enable",
  "max.decompressed.message.bytes",
  "remote.copy.lag.bytes",
  "remote.copy.lag.ms"
]

it.runIf(hasRelease(lastOnEffect3))("a single node goes back to 0.10.0 after a crash", async () => {
  const given = { ...settings, "kafka.topic.retentionSeconds": 3600 }
  const broker = new Broker(await BrokerProcess.prepare({ hasAllProtocols: true, settings: given }))
  onTestFinished(() => broker.remove())
  const { process: node } = broker
  const earlier = await buildRelease(lastOnEffect3)
  node.bin = earlier
  await node.start()
  await broker.createTopic("before")
  await broker.produce("before", 0, ["a"])
  await node.stop()

  node.bin = undefined
  await node.start()
  for (const [path, body] of Object.entries(definitions)) await broker.admin("PUT", path, body)
  await broker.createTopic("after", 1, { "compression.type": "gzip" })
  const topics = ["before", "after"]
  for (const topic of topics) {
    await broker.produce(topic, 0, ["b"])
    await broker.produce(topic, 0, [], { records: [["large", 500_000, Date.now()]] })
    await broker.commit("readers", topic, 0, 1)
  }
  const stateOf = async (topic: string) => ({
    log: await broker.read(topic, 0),
    configs: Object.entries(await broker.configs(topic)).filter(([name]) => !configsOfKafka44.includes(name)),
    position: await broker.committed("readers", topic, 0)
  })
  const state = async () => [await stateOf("before"), await stateOf("after")]
  const stored = await state()
  expect(stored.map(({ log }) => log.endOffset)).toEqual([3, 2])
  await node.kill9()

  node.bin = earlier
  await node.start()
  expect(await broker.admin("GET", "status")).toMatchObject({ version: "0.10.0" })
  expect(await broker.insist(state)).toEqual(stored)
  for (const path of Object.keys(definitions)) await broker.admin("GET", path)
  for (const topic of topics) {
    await broker.admin("PATCH", `topics/${topic}`, { retentionMs: 7_200_000 })
    await broker.produce(topic, 0, ["c"])
  }
})

it.runIf(hasRelease(lastOnEffect3))("0.10.0 opens migrated data until the level is raised", async () => {
  const node = await BrokerProcess.prepare({ hasAllProtocols: true, settings })
  onTestFinished(() => node.remove())
  thaw("0.7.0", node.dataDir)
  const earlier = await buildRelease(lastOnEffect3)
  const restart = async (bin: string | undefined) => {
    await node.stop()
    node.bin = bin
    await node.start()
  }
  await node.start()
  await restart(earlier)
  expect((await node.command("connector", "show", "rows")).stdout).toContain("paused")
  await restart(undefined)
  expect((await node.command("cluster", "compatibility", "raise", "--yes")).code).toBe(0)
  await expect(restart(earlier)).rejects.toThrow(`compatibility level ${newestLevel}`)
})
