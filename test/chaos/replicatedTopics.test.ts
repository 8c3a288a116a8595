/**
 * Topics on a replicated cluster of real processes: their own numbers of replicas, Kafka's reassignments, and what storage does with them.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { S3Double } from "../../packages/storage/test/S3Double.js"
import { keyFileWith, newMasterKey } from "../support/KnownSecrets.js"
import { doubleAccess, s3Settings } from "../support/S3Topics.js"
import { until } from "../support/Until.js"
import { type LoadedClusterOptions, underLoad } from "./underLoad.js"

const start = async (options: LoadedClusterOptions) => {
  const world = await underLoad(options)
  const { cluster, load, well } = world
  const [admin, producer] = [load.kafka().admin(), load.kafka().producer()]
  onTestFinished(() => void Promise.allSettled([admin.disconnect(), producer.disconnect()]))
  await producer.connect()
  const asked = () => [...well][0] as number
  const topic = async (...words: ReadonlyArray<string>) => {
    const { code, stderr, stdout } = await cluster.node(asked()).command("topic", ...words)
    expect(code, stderr).toBe(0)
    return stdout
  }
  const partitionsOf = async (name: string) =>
    ((await admin.fetchTopicMetadata({ topics: [name] })).topics[0]?.partitions ?? []).sort(
      (a, b) => a.partitionId - b.partitionId
    )
  const untilReplicas = (name: string, holds: (replicas: ReadonlyArray<number>) => boolean) =>
    until(
      async () => (await partitionsOf(name)).every(({ isr, replicas }) => isr.length === replicas.length && holds(replicas)),
      `the replicas of ${name}`,
      60_000
    )
  /** Of partition 0; empty while it cannot be read. */
  const keysOf = async (name: string) => {
    const { body, status } = await cluster.call(asked(), "GET", `topics/${name}/records?partition=0&limit=1000`)
    return status === 200 ? (body as { records: ReadonlyArray<{ key: string }> }).records.map(({ key }) => key) : []
  }
  const untilKeys = (name: string, keys: ReadonlyArray<string>) =>
    until(async () => String(await keysOf(name)) === String(keys), `the records of ${name}`, 90_000)
  const produce = async (name: string, keys: ReadonlyArray<string>, value = "x") => {
    for (const key of keys) await producer.send({ topic: name, messages: [{ partition: 0, key, value }] })
  }
  const localStartOf = async (nodeId: number, name: string) => {
    const { body } = await cluster.call(nodeId, "GET", `topics/${name}/partitions`)
    return (body as ReadonlyArray<{ localStartOffset?: number }> | undefined)?.[0]?.localStartOffset
  }
  return { ...world, admin, localStartOf, topic, partitionsOf, untilReplicas, untilKeys, produce }
}

it("a topic has the replicas that it asks for, and moves to those that Kafka's tools name", async () => {
  const { admin, cluster, load, partitionsOf, produce, settled, topic, untilKeys, untilReplicas, without } = await start({
    nodes: 3
  })
  const assignment = [{ partition: 0, replicas: [3, 1] }]
  await admin.createTopics({
    topics: [
      { topic: "one", numPartitions: 3, replicationFactor: 1 },
      { topic: "placed", replicaAssignment: assignment }
    ]
  })
  await expect(admin.createTopics({ topics: [{ topic: "four", replicationFactor: 4 }] })).rejects.toMatchObject({
    errors: [{ type: "INVALID_REPLICATION_FACTOR" }]
  })
  expect(await topic("create", "journaled", "--engine", "journal")).toContain("replicas: 3")
  await untilReplicas("one", ({ length }) => length === 1)
  await untilReplicas("placed", (replicas) => String(replicas) === "3,1")
  await untilReplicas("journaled", ({ length }) => length === 3)

  await produce("placed", ["a", "b"])
  await admin.alterPartitionReassignments({
    topics: [{ topic: "placed", partitionAssignment: [{ partition: 0, replicas: [2, 1] }] }]
  })
  await untilReplicas("placed", (replicas) => String(replicas) === "2,1")
  await settled()
  expect(await partitionsOf("placed")).toMatchObject([{ leader: 2 }])
  expect(await admin.listPartitionReassignments({})).toEqual({ topics: [] })
  await untilKeys("placed", ["a", "b"])

  // The topic under load: each partition gets a list of its own.
  const lists = [
    [3, 2, 1],
    [2, 1, 3],
    [1, 3, 2]
  ]
  const partitionAssignment = (await partitionsOf("records")).map((_, partition) => ({
    partition,
    replicas: lists[partition % 3] ?? []
  }))
  await admin.alterPartitionReassignments({ topics: [{ topic: "records", partitionAssignment }] })
  await until(
    async () =>
      (await partitionsOf("records")).every(
        ({ leader, replicas }, at) => String([leader, replicas]) === String([lists[at % 3]?.[0], lists[at % 3]])
      ),
    "each partition has its replicas",
    60_000
  )

  await admin.alterPartitionReassignments({
    topics: [{ topic: "placed", partitionAssignment: [{ partition: 0, replicas: [2, 1, 3] }] }]
  })
  const replicasOfPlaced = async () => ((await cluster.call(1, "GET", "topics/placed")).body as { replicas?: number })?.replicas
  await until(async () => (await replicasOfPlaced()) === 3, "the topic keeps its new number", 60_000)
  expect(await topic("show", "placed")).toMatch(/replicas:? +3/)
  await topic("alter", "placed", "--replicas", "2")

  // Sessions and queues do not wait for the groups with one replica.
  await topic("alter", "placed", "--replicas", "3")
  await untilReplicas("placed", ({ length }) => length === 3)
  await without(
    2,
    () => cluster.node(2).kill9(),
    async () => {
      await untilKeys("placed", ["a", "b"])
      await load.verify()
    }
  )
})

it("compaction, the tier and a move between engines reach all replicas, and a damaged segment is repaired", async () => {
  const s3 = await S3Double.start()
  onTestFinished(() => s3.stop())
  const tier = {
    "storage.tier.store": "s3",
    "storage.tier.allTopics": false,
    "storage.tier.afterSeconds": 1,
    "storage.tier.localSeconds": 0
  }
  const { admin, cluster, load, localStartOf, partitionsOf, produce, settled, topic, untilKeys, without } = await start({
    nodes: 3,
    settings: { ...s3Settings(doubleAccess(s3), "replicated"), ...tier }
  })
  const create = (name: string, configs: Readonly<Record<string, string>> = {}) => ({
    topic: name,
    replicaAssignment: [{ partition: 0, replicas: [1, 2, 3] }],
    configEntries: Object.entries(configs).map(([key, value]) => ({ name: key, value }))
  })
  const compacted = { "cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0" }
  await admin.createTopics({
    topics: [
      create("compacted", compacted),
      create("tiered", { "remote.storage.enable": "true" }),
      create("moved"),
      create("cold")
    ]
  })
  expect(await cluster.call(1, "PUT", "topics/far", { engine: "s3", replicas: 3 })).toMatchObject({ status: 400 })
  await settled()
  for (const name of ["compacted", "tiered", "moved"]) await produce(name, ["a", "b", "a"])
  await produce("cold", ["a", "b"], "a value to be damaged")
  // Pushes them out of the write-ahead log.
  await load.bulk(150)
  await topic("alter", "moved", "--engine", "rocksdb")
  await until(async () => (await localStartOf(1, "tiered")) !== undefined, "the tier has the records", 90_000)
  await until(async () => /ON DISK FROM/.test(await topic("show", "tiered")), "the command shows the tier")
  const isInTier = (nodeId: number) =>
    s3.requests.some((request) => new RegExp(`tier/node-${nodeId}/segments/[^/]+/tiered/`).test(request))
  await until(() => cluster.nodeIds.every(isInTier), "all replicas use the tier", 90_000)
  const allAreThere = async () => {
    await untilKeys("compacted", ["b", "a"])
    for (const name of ["tiered", "moved"]) await untilKeys(name, ["a", "b", "a"])
    await untilKeys("cold", ["a", "b"])
  }
  await allAreThere()

  const first = cluster.node(1)
  const flipBit = () => {
    const folder = join(first.dataDir, "shards")
    const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((one) => one.isFile())
    const paths = files.map(({ name, parentPath }) => join(parentPath, name)).filter((path) => path.endsWith(".log"))
    const damaged = paths.filter((path) => {
      const bytes = readFileSync(path)
      const at = bytes.indexOf("to be damaged")
      if (at >= 0) writeFileSync(path, bytes.fill((bytes[at] as number) ^ 1, at, at + 1))
      return at >= 0
    })
    expect(damaged).not.toEqual([])
  }
  await without(
    1,
    () => first.stop().then(flipBit),
    () => first.start()
  )
  await until(async () => (await partitionsOf("cold"))[0]?.leader === 1, "node 1 leads again", 60_000)
  await untilKeys("cold", ["a", "b"])
  await until(() => /damaged data was repaired|this replica counts as lost/.test(first.output), "the repair")
  await settled()

  await without(
    1,
    () => first.kill9().then(() => rmSync(join(first.dataDir, "shards"), { recursive: true })),
    () => allAreThere().then(() => first.start())
  )
  await settled()
  await allAreThere()
  await load.verify()
})

it("encrypted replicas share one copy in the tier, and a rebuilt replica adopts it", async () => {
  const s3 = await S3Double.start()
  onTestFinished(() => s3.stop())
  const settings = {
    ...s3Settings(doubleAccess(s3), "shared"),
    "encryption.keyFile": keyFileWith(newMasterKey()),
    "storage.tier.store": "s3",
    "storage.tier.shared": true,
    "storage.tier.allTopics": false,
    "storage.tier.afterSeconds": 1,
    "storage.tier.localSeconds": 0
  }
  const { admin, cluster, localStartOf, produce, settled, topic, untilKeys, without } = await start({ nodes: 3, settings })
  const configEntries = [{ name: "remote.storage.enable", value: "true" }]
  await admin.createTopics({
    topics: [{ topic: "tiered", replicaAssignment: [{ partition: 0, replicas: [1, 2, 3] }], configEntries }]
  })
  await settled()
  await produce("tiered", ["a", "b", "c"])
  const objects = () => Effect.runSync(s3.store.list("")).objects.flatMap(({ key }) => (key.includes("/tiered/") ? [key] : []))
  const localStart = () => localStartOf(2, "tiered")
  await until(async () => (await localStart()) === 3, "only the tier has the records", 60_000)
  await until(() => objects().every((key) => key.includes("tier/shared/segments/")), "no replica has a copy of its own", 60_000)
  const stored = objects()

  const first = cluster.node(1)
  await without(
    1,
    () => first.kill9().then(() => rmSync(join(first.dataDir, "shards"), { recursive: true })),
    () => untilKeys("tiered", ["a", "b", "c"]).then(() => first.start())
  )
  await settled()
  await untilKeys("tiered", ["a", "b", "c"])
  expect([await localStart(), objects()]).toEqual([3, stored])
  await topic("delete", "tiered", "--yes")
  await until(() => objects().length === 0, "the objects are deleted", 60_000)
})
