/**
 * Nodes that consist only of their storage and their metadata.
 */
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs"
import { type AddressInfo, createServer } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as NodeState from "@effectmq/admin/NodeState"
import { SharedStores } from "@effectmq/cluster/sharedStores/SharedStores"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { implicitGroup } from "@effectmq/metadata/core/placement/Groups"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { liveOf } from "@effectmq/schemas/config/Live"
import { type Settings, settingsWith } from "@effectmq/schemas/config/Settings"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as ManagedRuntime from "effect/ManagedRuntime"
import { expect, it, onTestFinished } from "vitest"
import * as StorageAndMetadata from "../src/cluster/StorageAndMetadata.js"

const nodeIds = [1, 2, 3]

const freePort = () =>
  new Promise<number>((resolve) => {
    const server = createServer().listen(0, "127.0.0.1", () => {
      const { port } = server.address() as AddressInfo
      server.close(() => resolve(port))
    })
  })

const startNode = async (settings: Settings) => {
  const layer = StorageAndMetadata.layer(liveOf(settings), new SharedStores(settings["node.id"]))
  const quiet = Logger.layer([])
  const node = ManagedRuntime.make(Layer.provide(layer, [PrometheusMeters.layerMemory, NodeState.layer, quiet]))
  onTestFinished(() => node.dispose())
  await node.context()
  return node
}

it("a node with damaged shards rebuilds its lost Raft store, although a group may need those shards", async () => {
  const root = mkdtempSync(join(tmpdir(), "effectmq-damage-"))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const ports = await Promise.all(nodeIds.map(freePort))
  const start = (nodeId: number) => {
    const settings = settingsWith({
      "node.id": nodeId,
      "data.dir": join(root, String(nodeId)),
      "cluster.nodes": nodeIds.map((id) => `${id}@127.0.0.1:${ports[id - 1]}`),
      "cluster.rpc.port": ports[nodeId - 1]
    })
    return startNode(settings)
  }
  const [first, , third] = await Promise.all([start(1), start(2), start(3)])
  // An empty data directory would have to wait, because node 2 is not in sync.
  const groups = [{ ...implicitGroup(3), revision: 1, replicas: nodeIds, inSync: [1, 3], copies: 3 }]
  const change = Effect.gen(function* () {
    yield* (yield* Controller).submit({ _tag: "ChangeGroups", ...(yield* stamp), groups, locations: [] })
  })
  await first.runPromise(Effect.eventually(change))
  await third.dispose()

  const dataDir = join(root, "3")
  rmSync(join(dataDir, "raft.sqlite"))
  writeFileSync(join(dataDir, "shards", "catalog"), "damaged")
  await start(3)
  expect(readdirSync(dataDir)).toContain("raft.sqlite")
  expect(readdirSync(join(dataDir, "shards", "damaged"))).toContain("catalog")
})

it("a single node starts without one of its many segments", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "effectmq-segments-"))
  onTestFinished(() => rmSync(dataDir, { recursive: true }))
  const settings = settingsWith({ "data.dir": dataDir })
  const engine = Effect.flatMap(ShardEngines, (engines) => engines.engine("file"))
  const open = (partition: number) =>
    Effect.flatMap(engine, (file) =>
      file.open({ tenant: "default", topic: "t", partition }, { durability: "fsync", cleanup: "delete" })
    )

  const filled = await startNode(settings)
  const shards = await filled.runPromise(Effect.all(Array.from({ length: 1001 }, (_, partition) => open(partition))))
  const appends = shards.map((shard) => {
    const builder = new RecordBatchBuilder()
    builder.append(Date.now(), "k", Buffer.from("v"))
    return new Promise((resolve) => shard.append(builder.finish(), resolve))
  })
  await Promise.all(appends)
  await filled.runPromise(Effect.flatMap(engine, ({ clean }) => clean))
  await filled.dispose()
  rmSync(join(dataDir, "shards", "segments", "500-0-0.log"))

  const damaged = await startNode(settings)
  const read = (partition: number) =>
    damaged.runPromise(Effect.flatMap(open(partition), (shard) => shard.read(0, { bytesMax: 1000 })))
  expect((await read(0)).batches).toHaveLength(1)
  await expect(read(499)).rejects.toThrow("500-0-0.log is missing")
  await damaged.dispose()
})
