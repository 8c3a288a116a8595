/** The compatibility level of new, upgraded, restored and recovered clusters. */
import * as References from "effect/References"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { emptyContents, make as makeStore } from "@effectmq/raft/stores/MemoryRaftStore"
import { RaftStore } from "@effectmq/raft/RaftStore"
import { newestLevel, previousLevel, previousRelease } from "@effectmq/schemas/metadata/CompatibilityLevel"
import { version } from "@effectmq/schemas/Version"
import * as Effect from "effect/Effect"
import { describe, expect, it } from "vitest"
import { apply } from "../src/core/image/apply.js"
import { isFinalized, levelOf, recordLevel, upgradeNeededToFinalize } from "../src/core/cluster/compatibility.js"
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

const atLevel = (image: Image, level: number) => apply(image, recordLevel(level, image.version + 1), image.version + 1)

it("a new cluster has the level of the release that creates it", () => {
  const ofPrevious = after(emptyImage, command("CreateCluster", { clusterId: "new", release: previousRelease }))
  expect([created, ofPrevious].map(levelOf)).toEqual([newestLevel, previousLevel])
  expect([created, ofPrevious].map(isFinalized)).toEqual([true, false])
})

describe("a node that is added or rolled back", () => {
  const upgraded = atLevel(clusterOf(version, version), previousLevel)

  it("may run the previous release until the upgrade is finished", () => {
    expect(after(upgraded, register(2, previousRelease), register(3, previousRelease)).nodesById.size).toBe(3)
    for (const nodeId of [2, 3])
      expect(refusal(atLevel(upgraded, newestLevel), register(nodeId, previousRelease))).toMatchObject({
        _tag: "UpgradeNeeded",
        release: version
      })
  })

  it("is refused with an older release, even if it is registered with that release", () => {
    expect(refusal(atLevel(clusterOf(version, "0.9.0"), previousLevel), register(2, "0.9.0"))).toMatchObject({
      release: previousRelease
    })
  })

  it("may have any version that a composition gives to all its nodes", () => {
    expect(after(created, register(1, "my-broker"), register(2, "my-broker")).nodesById.size).toBe(2)
  })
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
  expect(levelOf(apply(clusterOf("0.7.1"), { _tag: "DefinitionPut", ...origin }, 10))).toBe(4)
})

describe.each([
  ["0.1.0", 1],
  ["0.5.0", 1],
  ["0.6.0", 1],
  ["0.6.1", 2],
  ["0.7.0", 2],
  ["0.7.1", 3]
])("a cluster of %s is migrated from level %i", (release, level) => {
  const old = clusterOf(release, release, release)

  it("when its nodes start", () => {
    expect(levelOf(old)).toBe(level)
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
    const image = await Effect.runPromise(started)
    expect(levelOf(image)).toBe(previousLevel)
    expect([...image.configByKey.keys()].sort()).toEqual([
      ...(level < 2 ? ["amqp.queues.nackCountsAsFailure"] : []),
      ...(level < 3 ? ["auth.anonymousManagement"] : [])
    ])
  })
})

it("finishing an upgrade needs this release on every node", () => {
  expect(upgradeNeededToFinalize(clusterOf(version, previousRelease))).toMatchObject({
    nodeId: 2,
    version: previousRelease,
    release: version
  })
  expect(upgradeNeededToFinalize(clusterOf(version, version))).toBeUndefined()
  expect(upgradeNeededToFinalize(clusterOf("my-broker"))).toBeUndefined()
})
