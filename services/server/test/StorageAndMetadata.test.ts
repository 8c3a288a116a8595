/**
 * Three nodes that consist only of their storage and their metadata.
 */
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs"
import { type AddressInfo, createServer } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as NodeState from "@effectmq/admin/NodeState"
import { SharedStores } from "@effectmq/cluster/SharedStores"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { implicitGroup } from "@effectmq/metadata/core/Groups"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { liveOf } from "@effectmq/schemas/config/Live"
import { settingsWith } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as ManagedRuntime from "effect/ManagedRuntime"
import { expect, it, onTestFinished } from "vitest"
import * as StorageAndMetadata from "../src/StorageAndMetadata.js"

const nodeIds = [1, 2, 3]

const freePort = () =>
  new Promise<number>((resolve) => {
    const server = createServer().listen(0, "127.0.0.1", () => {
      const { port } = server.address() as AddressInfo
      server.close(() => resolve(port))
    })
  })

it("a node with damaged shards rebuilds its lost Raft store, although a group may need those shards", async () => {
  const root = mkdtempSync(join(tmpdir(), "effectmq-damage-"))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const ports = await Promise.all(nodeIds.map(freePort))
  const start = async (nodeId: number) => {
    const settings = settingsWith({
      "node.id": nodeId,
      "data.dir": join(root, String(nodeId)),
      "cluster.nodes": nodeIds.map((id) => `${id}@127.0.0.1:${ports[id - 1]}`),
      "cluster.rpc.port": ports[nodeId - 1]
    })
    const layer = StorageAndMetadata.layer(liveOf(settings), new SharedStores(nodeId))
    const quiet = Logger.remove(Logger.defaultLogger)
    const node = ManagedRuntime.make(Layer.provide(layer, [PrometheusMeters.layerMemory, NodeState.layer, quiet]))
    onTestFinished(() => node.dispose())
    await node.runtime()
    return node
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
