/**
 * The frozen data of every release open whole, and older data are migrated once. test/chaos/upgradeCluster.test.ts migrates clusters.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { RaftStore, RaftStoreError, type RaftStoreService } from "@effectmq/raft/RaftStore"
import * as SqliteRaftStore from "@effectmq/raft/SqliteRaftStore"
import { defaultTenant } from "@effectmq/schemas/Ids"
import {
  compatibilityLevel,
  compatibilityLevelName,
  newestLevel,
  previousLevel
} from "@effectmq/schemas/metadata/CompatibilityLevel"
import { version } from "@effectmq/schemas/Version"
import * as Presets from "@effectmq/server/Presets"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import { Kafka, logLevel } from "kafkajs"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess, type Settings } from "../support/BrokerProcess.js"
import { startInProcess } from "./broker.js"
import { formats, thaw } from "./frozen/FrozenData.js"
import { clientsOf } from "./PipelineClients.js"

const quietly = <A, E>(effect: Effect.Effect<A, E>) =>
  Effect.runPromise(Effect.provideService(effect, References.MinimumLogLevel, "None"))

const directoryOf = (release?: string) => {
  const directory = mkdtempSync(join(tmpdir(), "effectmq-migration-"))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  if (release !== undefined) thaw(release, directory)
  return directory
}

const start = async (dataDir: string, settings: Settings = {}) => {
  const broker = await BrokerProcess.start({ dataDir, settings, hasAllProtocols: true })
  const clients = clientsOf(broker)
  onTestFinished(() => clients.close().then(() => broker.remove()))
  return { broker, clients }
}

const tenOf = (word: string) => Array.from({ length: 10 }, (_, count) => `${word} ${count}`)

it.each(formats)("the data of $release open whole", async ({ format, level, release }) => {
  const { clients } = await start(directoryOf(release))
  const { api } = clients
  expect(await api("GET", "cluster/compatibility")).toMatchObject({ level: previousLevel, newestLevel })
  const { records } = await api("GET", "topics/orders/records")
  expect(records.map(({ payloadBase64 }: { payloadBase64: string }) => atob(payloadBase64))).toEqual(tenOf("order"))
  const retained = await clients.subscribe("state/#")
  await expect.poll(() => retained.map(({ payload }) => String(payload))).toEqual(["grün"])
  expect(await api("GET", "config/amqp.queues.nackCountsAsFailure")).toMatchObject({ value: level >= 2 })
  if (format < 2) return

  const [channel, jobs] = [await clients.amqp(), [] as Array<string>]
  for (let got = await channel.get("jobs"); got !== false; got = await channel.get("jobs")) jobs.push(String(got.content))
  expect(jobs).toEqual(tenOf("job"))
  if (format < 3) return

  const isPaused = async (name: string) => (await api("GET", `connectors/${name}`)).options.isPaused === true
  expect([await isPaused("plain"), await isPaused("templated")]).toEqual([false, level < 5])
  if (format >= 4) expect(await isPaused("rows")).toBe(level < 6)
  const outputs = await clients.subscribe("out")
  await (await clients.mqtt()).publishAsync("orders/new", "42", { qos: 1 })
  await expect.poll(() => outputs.map(({ payload }) => String(payload))).toEqual(['{"order":42}'])
})

it("doctor names what needs a look, and a resumed connector stays so", async () => {
  const { broker, clients } = await start(directoryOf("0.6.0"))
  const report = async () => (await broker.command("doctor")).stdout.replace(/\s+/g, " ")
  const first = await report()
  for (const text of ["The connector templated is paused", "these rules: wrap.", "amqp.queues.nackCountsAsFailure is false"])
    expect(first).toContain(text)

  await clients.api("POST", "connectors/templated/resume")
  await broker.kill9()
  await broker.start()
  expect((await clients.api("GET", "connectors/templated")).options.isPaused).toBe(false)
  expect(await report()).not.toContain("is paused")

  expect((await broker.command("cluster", "compatibility", "raise", "--yes")).stdout).toContain(
    `from ${previousLevel} to ${newestLevel}`
  )
  expect(await clients.api("GET", "cluster/compatibility")).toEqual({
    level: newestLevel,
    newestLevel,
    pending: [],
    migrationNotes: []
  })
  const statusOf = async (level: unknown) =>
    (await fetch(`${broker.adminUrl}/api/v1/cluster/compatibility`, { method: "PUT", body: JSON.stringify({ level }) })).status
  expect(await Promise.all([0, newestLevel + 1, "12", previousLevel, newestLevel].map(statusOf))).toEqual([
    400, 400, 400, 409, 200
  ])
})

it("anonymous clients can delete topics only once the operator allows it", async () => {
  const { broker, clients } = await start(directoryOf("0.5.0"), { "auth.allowAnonymous": true })
  await clients.api("PUT", "cluster/compatibility", { level: newestLevel })
  const admin = new Kafka({ brokers: [`127.0.0.1:${broker.kafkaPort}`], logLevel: logLevel.NOTHING }).admin()
  await admin.connect()
  onTestFinished(() => admin.disconnect())
  await expect(admin.deleteTopics({ topics: ["orders"] })).rejects.toThrow(/authoriz/i)
  expect((await broker.command("config", "unset", "auth.anonymousManagement")).code).toBe(0)
  await admin.deleteTopics({ topics: ["orders"] })
  expect(await admin.listTopics()).toEqual([])
})

it("a setting of the node is not overridden, and a retired one causes a warning", async () => {
  const { broker, clients } = await start(directoryOf("0.5.0"), {
    "amqp.queues.nackCountsAsFailure": true,
    "storage.sharedTails": false
  })
  expect(await clients.api("GET", "config/amqp.queues.nackCountsAsFailure")).toMatchObject({ value: true })
  expect(broker.output).toMatch(/a setting is ignored: storage\.sharedTails.*retired/)
  expect((await broker.command("config", "validate", ...broker.settingsFlags())).stdout).toMatch(/ignored: storage\.sharedTails/)
})

it("a composition on disk keeps the choice too", async () => {
  const countsNacks = (directory: string) =>
    quietly(
      Effect.provide(
        Effect.map(ServerSettings, ({ live }) => live.current["amqp.queues.nackCountsAsFailure"]),
        Presets.onDisk(directory)
      )
    )
  expect([await countsNacks(directoryOf("0.6.0")), await countsNacks(directoryOf())]).toEqual([false, true])
})

/** The metadata of a directory. Its store takes `entriesMax` more writes of entries, and the process then counts as killed. */
const metadataIn = (directory: string, entriesMax = Number.POSITIVE_INFINITY) => {
  let left = entriesMax
  const killed = Effect.fail(new RaftStoreError({ reason: "io", message: "killed" }))
  const mortal = Effect.map(
    RaftStore,
    (store): RaftStoreService => ({
      ...store,
      persist: (write) =>
        Effect.suspend(() => {
          if (left <= 0) return killed
          if ((write.entries?.length ?? 0) > 0) left--
          return left <= 0 ? Effect.andThen(store.persist(write), killed) : store.persist(write)
        })
    })
  )
  const store = Layer.provide(
    Layer.effect(RaftStore, mortal),
    SqliteRaftStore.layer({ filename: join(directory, "raft.sqlite") })
  )
  const node = { nodeId: 1, name: "node-1", version, addresses: [], roles: ["meta", "broker"] } as const
  return Layer.provide(MetadataStore.layer({ node }), [store, PrometheusMeters.layerMemory])
}

it.each(["0.2.0", "0.6.0", "0.7.0", "0.9.0"])(
  "a migration of %s that is killed after any step ends with the same metadata",
  async (release) => {
    const contents = Effect.map(Metadata, (metadata) => {
      const { configByKey, definitions } = metadata.image()
      const valuesOf = (kind: string) =>
        Array.from(definitions.setOf(kind, defaultTenant).byName.inOrder(), ([name, { value }]) => [name, value])
      return [[...configByKey.inOrder()], ...["connector", "rule", "migration-note", compatibilityLevel.kind].map(valuesOf)]
    })
    const expected = await quietly(Effect.provide(contents, metadataIn(directoryOf(release))))
    let kills = 0
    for (; ; kills++) {
      const directory = directoryOf(release)
      if (await quietly(Effect.isSuccess(Effect.provide(contents, metadataIn(directory, kills + 1))))) break
      expect(await quietly(Effect.provide(contents, metadataIn(directory)))).toEqual(expected)
    }
    // The first entry is that of the new leader, and each note, setting and the level take one more.
    expect(kills).toBeGreaterThan((expected[0]?.length ?? 0) + (expected[3]?.length ?? 0) + 1)
  }
)

it("a node refuses a directory of a level that it does not know", async () => {
  const directory = directoryOf()
  const raise = Definitions.put(compatibilityLevel, compatibilityLevelName, { level: newestLevel + 1 })
  await quietly(Effect.provide(Definitions.change(defaultTenant, [raise]), metadataIn(directory)))
  const refusal = new RegExp(`compatibility level ${newestLevel + 1}.*Start the release that raised the level`)
  await expect(startInProcess({ "data.dir": directory })).rejects.toThrow(refusal)
  await expect(quietly(Effect.provide(Effect.void, Presets.onDisk(directory)))).rejects.toThrow(refusal)
})
