/** The compatibility level of new, upgraded, restored and recovered clusters. */
import * as References from "effect/References"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { emptyContents, make as makeStore } from "@effectmq/raft/stores/MemoryRaftStore"
import { RaftStore } from "@effectmq/raft/RaftStore"
import { newestLevel } from "@effectmq/schemas/config/Compatibility"
import { version } from "@effectmq/schemas/Version"
import * as Effect from "effect/Effect"
import { describe, expect, it } from "vitest"
import { apply } from "../src/core/image/apply.js"
import { levelOf, recordLevel, upgradeNeededFor } from "../src/core/cluster/compatibility.js"
import { recordHistories } from "../src/core/cluster/histories.js"
import { emptyImage, type Image } from "../src/core/image/Image.js"
import { recoveredImage } from "../src/core/cluster/recoveredImage.js"
import { writeSnapshot } from "../src/core/log/SnapshotFormat.js"
import { Metadata } from "../src/Metadata.js"
import * as MetadataStore from "../src/MetadataStore.js"
import * as SnapshotRestore from "../src/recovery/SnapshotRestore.js"
import { command, tenant } from "./commands.js"
import { after, refusal } from "./deciding.js"

const node = (nodeId: number, release: string) => ({
  nodeId,
  name: "n",
  version: release,
  addresses: [],
  roles: ["meta"] as const
})

const register = (nodeId: number, release: string) => command("RegisterNode", node(nodeId, release))

/** What a leader without compatibility levels makes of a registration. */
const underOldLeader = (image: Image, nodeId: number, release: string) =>
  apply(image, { _tag: "NodeRegistered", ...node(nodeId, release), registeredAtMs: 1 }, image.version + 1)

const clusterOf = (...releases: ReadonlyArray<string>) =>
  releases.reduce(
    (image, release, index) => underOldLeader(image, index + 1, release),
    after(emptyImage, command("CreateCluster", { clusterId: "old" }), command("CreateTenant", { tenant, quota: {} }))
  )

const created = after(emptyImage, command("CreateCluster", { clusterId: "new", release: version }))

it("a new cluster has the newest level, also if its first node is older", () => {
  expect([version, "0.6.0"].map((release) => levelOf(after(created, register(1, release))))).toEqual([newestLevel, newestLevel])
})

describe("a node that is added or rolled back", () => {
  const atLevel = (level: number) => apply(clusterOf(version, version), recordLevel(level, 10), 10)
  const withDefinition = (kind: string, options: object) =>
    apply(
      atLevel(1),
      { _tag: "DefinitionPut", tenant: "acme", kind, name: "a", revision: 11, value: JSON.stringify({ options }) },
      11
    )

  it.each([
    ["level 2", atLevel(2), "0.6.0", "0.7.0"],
    ["level 3", atLevel(3), "0.7.0", "0.8.0"],
    ["level 6", atLevel(6), "0.6.0", "0.8.0"],
    ["level 7", atLevel(7), "0.8.1", "0.8.2"],
    ["a mirror", withDefinition("cluster-mirror", {}), "0.7.0", "0.8.0"],
    ["an Iceberg connector", withDefinition("connector", { type: "parquet", iceberg: {} }), "0.7.0", "0.8.0"],
    ["a PostgreSQL connector", withDefinition("connector", { type: "postgres" }), "0.6.0", "0.7.0"]
  ])("needs the release that knows %s", (_, image, older, release) => {
    for (const nodeId of [2, 3]) {
      expect(refusal(image, register(nodeId, older))).toMatchObject({ _tag: "UpgradeNeeded", nodeId, version: older, release })
      expect(after(image, register(nodeId, release)).nodesById.get(String(nodeId))).toMatchObject({ version: release })
    }
  })

  it.each([
    ["the cluster uses nothing newer", withDefinition("connector", { type: "parquet" }), "0.6.0"],
    ["it is registered with that version", underOldLeader(atLevel(6), 3, "0.7.0"), "0.7.0"],
    ["it is the only node", after(created, register(3, version)), "0.7.0"],
    ["a composition has chosen its version", atLevel(6), "0.1.0"],
    ["all nodes report its version", after(created, register(1, "0.7.0"), register(2, "0.7.0")), "0.7.0"],
    ["it is a development build of 0.8.0", atLevel(6), "0.7.1"]
  ])("is accepted if %s", (_, image, release) => {
    expect(after(image, register(3, release)).nodesById.get("3")).toMatchObject({ version: release })
  })
})

it.each([
  ["0.6.0", 1],
  ["0.7.0", 2]
])("an export that %s has restored keeps level %i at its first start", (release, level) => {
  const old = clusterOf(release)
  const histories = release === "0.7.0" ? recordHistories(old) : []
  const restored = {
    ...histories.reduce((image, event) => apply(image, event, old.version), old),
    nodesById: emptyImage.nodesById
  }
  expect([restored, after(restored, register(7, version))].map(levelOf)).toEqual([level, level])
})

it("a dead node from before 0.6.0 does not keep the level from being recorded, but a running one does", () => {
  const old = clusterOf("0.7.0", "0.5.0")
  expect(levelOf(after(old, command("FenceNode", { nodeId: 2 }), register(1, version)))).toBe(2)
  expect(after(old, register(1, version)).definitions.size).toBe(0)
})

it.each(["0.1.0", "my-broker"])("a new composition whose node has the version %s has the newest level", async (given) => {
  const started = Effect.provide(
    Effect.flatMap(Metadata, ({ sync }) => sync),
    MetadataStore.layerMemory({ node: node(1, given) })
  )
  expect(levelOf(await Effect.runPromise(Effect.provideService(started, References.MinimumLogLevel, "Error")))).toBe(newestLevel)
})

it("a cluster that recorded its origin has level 4", () => {
  const origin = { tenant, kind: "cluster-origin", name: "created-by", revision: 2, value: '{"release":"0.7.1"}' }
  const image = apply(clusterOf("0.7.1"), { _tag: "DefinitionPut", ...origin }, 10)
  expect([image, after(image, register(1, "0.9.0"))].map(levelOf)).toEqual([4, 4])
})

describe.each([
  ["0.1.0", 1],
  ["0.5.0", 1],
  ["0.6.0", 1],
  ["0.6.1", 2],
  ["0.7.0", 2],
  ["0.7.1", 3]
])("a cluster of %s keeps level %i", (release, level) => {
  const old = clusterOf(release, release, release)

  it("in a rolling upgrade, and writes nothing that an old node cannot read", () => {
    const first = underOldLeader(old, 1, "0.9.0")
    const second = after(first, register(2, "0.9.0"))
    expect(second.definitions.size).toBe(0)
    const third = after(second, register(3, "0.9.0"))
    expect([old, first, second, third, after(third, register(1, "1.0.0"))].map(levelOf)).toEqual(Array(5).fill(level))
  })

  it("when its nodes are replaced by new ones", () => {
    const removals = [1, 2, 3].map((nodeId) => command("UnregisterNode", { nodeId }))
    expect(levelOf(after(old, register(4, "0.9.0"), ...removals))).toBe(level)
  })

  it("when only an upgraded node survives a disaster", () => {
    const recovered = recoveredImage(underOldLeader(old, 1, "0.9.0"), { mark: "0123abcd", survives: (nodeId) => nodeId === 1 })
    expect(levelOf(recovered)).toBe(level)
  })

  it("when its export is restored without its nodes", async () => {
    const point = { index: 7, hash: new Uint8Array(32) }
    const chunks = [...writeSnapshot({ image: old, point }, 1 << 20)].filter((chunk) => chunk !== undefined)
    const contents = emptyContents()
    const restoring = SnapshotRestore.restore(chunks, [{ nodeId: 7, address: "" }])
    await Effect.runPromise(Effect.provideService(restoring, RaftStore, makeStore(contents)))
    const started = Effect.flatMap(Metadata, ({ sync }) => sync).pipe(
      Effect.provide(MetadataStore.layer({ node: node(7, version) })),
      Effect.provideService(RaftStore, makeStore(contents)),
      Effect.provide(PrometheusMeters.layerMemory),
      Effect.provideService(References.MinimumLogLevel, "Error")
    )
    expect(levelOf(await Effect.runPromise(started))).toBe(level)
  })
})

it("an older node does not lower the level of a cluster that has run 0.7.0", () => {
  expect(levelOf(after(clusterOf("0.7.0", "0.6.0"), register(1, version)))).toBe(2)
  expect(levelOf(after(clusterOf("0.7.1"), register(2, "0.7.0")))).toBe(3)
})

it("a level needs its release on every node", () => {
  const mixed = clusterOf(version, "0.7.0")
  expect(upgradeNeededFor(mixed, 2)).toBeUndefined()
  expect(upgradeNeededFor(mixed, 3)).toMatchObject({ nodeId: 2, version: "0.7.0", release: "0.8.0" })
  expect(upgradeNeededFor(clusterOf("my-broker"), newestLevel)).toBeUndefined()
})
