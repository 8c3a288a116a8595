/**
 * A wrapper of an engine or a shard still compiles if it leaves out an optional member, and the feature behind that member is then silently
 * off. These tests list what each wrapper leaves out on purpose. The type check fails until a new optional member is listed here.
 */
import { SharedEngine } from "@effectmq/cluster/sharedStores/SharedEngine"
import * as EncryptedEngine from "@effectmq/storage/EncryptedEngine"
import { Keyring, type KeyringService } from "@effectmq/storage/encryption/Keyring"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as MemoryObjectStore from "@effectmq/storage/MemoryObjectStore"
import { ForwardingShard } from "@effectmq/storage/shards/ForwardingShard"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import * as RocksEngine from "@effectmq/storage/RocksEngine"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngine, type ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as SharedTierEngine from "@effectmq/storage/SharedTierEngine"
import * as TieredEngine from "@effectmq/storage/TieredEngine"
import { wrapEngine } from "@effectmq/storage/wrapEngine"
import { batchOf, idOf, plainOptions, run, start } from "@effectmq/testing/engines/EngineHarness"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import * as Stream from "effect/Stream"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished, vi } from "vitest"
import { namespace } from "../../packages/cluster/src/engines/namespace.js"
import { WriteGate } from "../../packages/cluster/src/engines/WriteGate.js"
import { journalEngine } from "../../packages/journal/src/owner/journalEngine.js"
import { JournalShard, type JournalWriter } from "../../packages/journal/src/owner/JournalShard.js"
import { EncryptedShard } from "../../packages/storage/src/engines/encrypted/EncryptedShard.js"
import { MovableShard } from "../../packages/storage/src/moves/MovableShard.js"
import { SharedShard } from "../../packages/storage/src/tier/shared/SharedShard.js"
import { TieredShard } from "../../packages/storage/src/tier/TieredShard.js"

type OptionalKey<A> = { [K in keyof A]-?: undefined extends A[K] ? K : never }[keyof A]

const uncalled = () => {
  throw new Error("only the presence of this member is tested")
}

const writers = { current: "0", all: new Set<string>() }

const engineMembers: Record<OptionalKey<ShardEngineService>, unknown> = {
  backup: Effect.void,
  batchBytesMax: 4096,
  damage: uncalled,
  definitions: {},
  erasePredecessor: uncalled,
  finishStartChecks: Effect.void,
  hasTier: true,
  hasTierLeftovers: uncalled,
  isShared: false,
  keys: {},
  mergeBacklog: uncalled,
  prepareBackup: Effect.void,
  release: uncalled,
  repair: uncalled,
  rewrite: uncalled,
  scrub: Stream.empty,
  sharedTier: {},
  space: {},
  sync: Effect.void,
  takeDiscardRequest: uncalled,
  tierFault: uncalled,
  tierWriters: writers,
  unsupported: uncalled
}

const started = async <E>(layer: Layer.Layer<ShardEngine, E>): Promise<ShardEngineService> => {
  const { close, engine } = await start(layer)
  onTestFinished(close)
  return engine
}

const lostMembers = (inner: object, outer: object): ReadonlyArray<string> =>
  Object.keys(inner).filter((member) => Reflect.get(outer, member) === undefined)

const overStore = (make: Effect.Effect<ShardEngineService, unknown, ObjectStore | Scope>) =>
  started(Layer.provide(Layer.effect(ShardEngine, make), Layer.effect(ObjectStore, MemoryObjectStore.make)))

const unusedKeyring = { share: () => Effect.succeed(Effect.void), register: () => Effect.void } as unknown as KeyringService

const engineWrappers: Record<string, (engine: ShardEngineService) => ShardEngineService | Promise<ShardEngineService>> = {
  ShardEngines: (engine) => ShardEngines.make([engine]).all[0],
  TieredEngine: (engine) => overStore(TieredEngine.make(engine, { writers })),
  SharedTierEngine: (engine) => overStore(SharedTierEngine.make(engine)),
  EncryptedEngine: (engine) => overStore(Effect.provideService(EncryptedEngine.make(engine), Keyring, unusedKeyring)),
  namespace: (engine) => namespace(engine, 2, 1),
  SharedEngine: (engine) => new SharedEngine(engine, 1, uncalled).service,
  journalEngine: (engine) => journalEngine(engine, { held: new Set(), copyOf: uncalled }, {} as JournalWriter),
  WriteGate: (engine) => new WriteGate().guard(engine)
}

/** An engine that inherits all its members, and whose methods work only on the instance itself. */
const instanceWith = (members: object): ShardEngineService => {
  class OwnEngine {
    readonly #damage = []
    damage() {
      return this.#damage
    }
  }
  Object.setPrototypeOf(OwnEngine.prototype, members)
  return new OwnEngine() as unknown as ShardEngineService
}

it.each(Object.entries(engineWrappers))("%s keeps every member of an engine that is a class", async (_, wrap) => {
  const members = { ...(await started(MemoryEngine.layer())), ...engineMembers }
  const wrapped = await wrap(instanceWith(members))
  expect(lostMembers(members, wrapped)).toEqual([])
  expect(wrapped.damage?.()).toEqual([])
})

it.each(["ShardEngines", "TieredEngine", "SharedTierEngine", "namespace", "WriteGate"])(
  "%s passes the options of a stored batch on",
  async (name) => {
    const memory = await started(MemoryEngine.layer())
    const id = idOf("orders")
    const stored = vi.spyOn((await run(memory.open(id, plainOptions))) as Required<Shard>, "appendStored")
    const open: ShardEngineService["open"] = (given, options) => memory.open(given.topic === id.topic ? id : given, options)
    const wrapped = await engineWrappers[name](wrapEngine(memory, { open, tierWriters: writers }))
    const shard = await run(wrapped.open(id, plainOptions))
    const options = { destination: {} }
    await new Promise((resolve) => shard.appendStored?.(batchOf([{ key: "k", value: "v" }]), resolve, options))
    expect(stored.mock.calls.map((call) => call[2])).toEqual([options])
  }
)

it("RocksDB has the same members when it is opened on demand", async () => {
  const directory = mkdtempSync(join(tmpdir(), "effectmq-wrappers-"))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const onDemand = await started(RocksEngine.layerOnDemand({ directory: join(directory, "unused") }))
  expect(lostMembers(await started(RocksEngine.layer({ directory })), onDemand)).toEqual([])
})

const shardMembers: Record<OptionalKey<Shard>, true> = {
  appendBytesMax: true,
  appendStored: true,
  canAdopt: true,
  cleanings: true,
  compactedOffset: true,
  copiesBatches: true,
  drop: true,
  expedite: true,
  forkSlot: true,
  holdRetention: true,
  isCongested: true,
  localStartOffset: true,
  roomBytes: true,
  snapshotSlot: true,
  tieredEndOffset: true,
  tieredPrefix: true,
  tieredTimestampMsMax: true
}

/** Only the journal calls these, on the `SharedShard` itself. */
const ofSharedTier = ["canAdopt", "tieredPrefix"]
/** Only an object engine has these. It has neither a tier nor a journal above it. */
const ofObjectStore = ["expedite", "forkSlot", "snapshotSlot"]

it.each([
  // A subclass may change the offsets that `cleanings` stands for.
  { wrapper: ForwardingShard, omitted: [...ofSharedTier, "cleanings"] },
  { wrapper: MovableShard, omitted: ofSharedTier },
  { wrapper: EncryptedShard, omitted: ofSharedTier },
  // Only queues call `drop`, and their shards have no tier.
  { wrapper: TieredShard, omitted: [...ofSharedTier, ...ofObjectStore, "drop"] },
  { wrapper: SharedShard, omitted: [] },
  // The journal reads the progress of cleaning from the replica's own shard.
  { wrapper: JournalShard, omitted: [...ofSharedTier, ...ofObjectStore, "cleanings", "compactedOffset"] }
])("$wrapper.name omits only $omitted", ({ omitted, wrapper }) => {
  expect(Object.keys(shardMembers).filter((member) => !(member in wrapper.prototype))).toEqual([...omitted].sort())
})
