/**
 * Pipelines of real clients on three nodes. The applications are killed, and each node in turn; every input is applied once.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import kafkajs from "kafkajs"
import { afterAll, beforeAll, expect, it, onTestFailed, onTestFinished } from "vitest"
import { ClusterProcesses } from "../../../support/ClusterProcesses.js"
import { until } from "../../../support/Until.js"
import { installed, pythonPath } from "../../installs.mjs"
import type { PeerCommand } from "../../PeerProcess.js"
import { beside, compile, java, readTopic, supervise } from "./Apps.js"

const classes = mkdtempSync(join(tmpdir(), "effectmq-classes-"))
beforeAll(() => compile("Pipeline.java", classes))
afterAll(() => rmSync(classes, { recursive: true }))

const other = (command: string, script: string, words: ReadonlyArray<string>): PeerCommand => ({
  command,
  args: [beside(script), ...words],
  env: { PYTHONPATH: join(installed("librdkafka"), "python") },
  isReady: () => true
})

const commands = {
  streams: (words) => java(["Pipeline", ...words, "streams"], classes),
  java: (words) => java(["Pipeline", ...words, "consumer"], classes),
  "java-classic": (words) => java(["Pipeline", ...words, "classic"], classes),
  librdkafka: (words) => other(pythonPath(), "pipeline.py", words),
  kafkajs: (words) => other(process.execPath, "pipeline.mjs", words)
} satisfies Record<string, (words: ReadonlyArray<string>) => PeerCommand>

const patienceMs = 150_000
const partitions = [0, 1, 2]

it.each([
  { version: 2, names: ["streams", "java"] as const },
  { version: 1, names: ["java-classic", "librdkafka", "kafkajs"] as const }
])("transaction.version $version: $names", { timeout: 900_000 }, async ({ names, version }) => {
  const groups = {
    "kafka.groups.initialDelayMs": 0,
    "kafka.groups.memberTimeoutMs": 10_000,
    "kafka.groups.heartbeatIntervalMs": 1000
  }
  const settings = { ...groups, "log.level": "info", "kafka.transactions.version": version }
  const cluster = await ClusterProcesses.start({ nodes: 3, settings, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  const brokers = cluster.nodeIds.map((nodeId) => `127.0.0.1:${cluster.node(nodeId).kafkaPort}`)
  const isWhole = async () => {
    const found = (await cluster.status(1))?.groups ?? []
    return found.length > 0 && found.every(({ replicas, state }) => state === "online" && replicas.length === 3)
  }
  await until(isWhole, "all groups have three replicas", patienceMs)

  const kafka = new kafkajs.Kafka({ brokers, requestTimeout: 5000, logLevel: kafkajs.logLevel.NOTHING })
  const [admin, feeder] = [kafka.admin(), kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })]
  await Promise.all([admin.connect(), feeder.connect()])
  const topics = names.flatMap((name) => [`${name}-in`, `${name}-out`]).map((topic) => ({ topic, numPartitions: 3 }))
  await admin.createTopics({ topics, waitForLeaders: false })
  let isFeeding = true
  const feeding = (async () => {
    const messages = partitions.map((partition) => ({ partition, key: String(partition), value: "x" }))
    for (; isFeeding; await sleep(200)) {
      await feeder.sendBatch({ topicMessages: names.map((name) => ({ topic: `${name}-in`, messages })) }).catch(() => {})
    }
  })()

  const start = () => Promise.all(names.map((name) => supervise(name, commands[name]([brokers.join(","), name]))))
  let apps = await start()
  const kill = () => Promise.all(apps.map(({ stop }) => stop()))
  const outputs = () => [...apps.map((app) => app.output()), ...cluster.nodeIds.map((nodeId) => cluster.node(nodeId).output)]
  onTestFailed(() =>
    console.log(
      outputs()
        .map((text) => text.slice(-3000))
        .join("\n------\n")
    )
  )
  onTestFinished(async () => {
    isFeeding = false
    await Promise.all([kill(), feeding, admin.disconnect(), feeder.disconnect()])
  })

  const sumOf = (offsets: ReadonlyArray<{ readonly offset: string }>) =>
    offsets.reduce((sum, { offset }) => sum + Math.max(0, Number(offset)), 0)
  const fed = async (name: string) => sumOf(await admin.fetchTopicOffsets(`${name}-in`))
  const committed = async (name: string) =>
    sumOf((await admin.fetchOffsets({ groupId: name, topics: [`${name}-in`] }))[0].partitions)
  const eventually = (holds: () => Promise<boolean>, what: string) =>
    until(async () => (await holds().catch(() => false)) || sleep(500, false), what, patienceMs)
  /** Every application commits what is fed from now on. */
  const progress = () =>
    Promise.all(
      names.map(async (name) => {
        let goal: number | undefined
        await eventually(
          async () => (await committed(name)) >= (goal ??= (await fed(name)) + (isFeeding ? 1 : 0)),
          `${name} gets on`
        )
      })
    )

  await progress()
  await kill()
  apps = await start()
  await progress()
  for (const nodeId of cluster.nodeIds) {
    await cluster.node(nodeId).kill9()
    await progress()
    await cluster.node(nodeId).start()
    await until(isWhole, `node ${nodeId} is back`, patienceMs)
  }
  isFeeding = false
  await feeding
  await progress()
  for (const name of names) {
    const inputs = (await readTopic(brokers[0], `${name}-in`, "%p:%o")).sort()
    let applied: Array<string> = []
    await eventually(
      async () => new Set((applied = await readTopic(brokers[0], `${name}-out`))).size >= inputs.length,
      `${name} ends`
    )
    expect(applied.sort(), name).toEqual(inputs)
  }
})
