/**
 * Nodes of the object engine on simulated time. They share one store, whose requests take time and can fail, and they can be killed and paused.
 */
import * as MemoryObjectStore from "@effectmq/storage/MemoryObjectStore"
import * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import { ObjectStore, ObjectStoreError, type ObjectStoreService } from "@effectmq/storage/ObjectStore"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { ShardEngine, type ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { VirtualProcess } from "@effectmq/testing/world/VirtualProcess"
import { VirtualWorld } from "@effectmq/testing/world/VirtualWorld"
import { type Budget, noBudget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import type { StoreFault } from "./ObjectSupport.js"
import { idOf, plainOptions, run } from "./Support.js"

export interface StoreRequest {
  readonly node: ObjectNode
  readonly verb: keyof ObjectStoreService
  /** For `deleteMany`, the keys with spaces between them. */
  readonly key: string
}

/** How a request fails, or how many milliseconds it takes to reach the store. undefined is the usual delay. */
export type Treatment = StoreFault | number | undefined

/** Sizes and times at which a few kilobytes and seconds go through all levels of merging. */
export const quickMerges = {
  gatherMs: 20,
  retryMs: 50,
  reopenMs: 200,
  segmentBytes: 6000,
  ownSegmentBytes: 2500,
  mergeBytes: 8000,
  mergeRunsMax: 3,
  checkpointObjects: 4,
  cacheBytes: 4000,
  cleanIntervalMs: 500,
  mergeAfterMs: 1500,
  purgeAfterMs: 4000,
  sharedMsMax: 20_000,
  sweepIntervalMs: 15_000,
  closeTimeoutMs: 1000
} as const

const unreachable = new ObjectStoreError({ reason: "unreachable", message: "no whole answer came" })

export class ObjectNode {
  engine!: ShardEngineService

  constructor(readonly process: VirtualProcess) {}

  /** Runs a task in the node's process. The driver continues in its own process. */
  async run<A>(task: () => Promise<A>): Promise<A> {
    const exit = await this.process.run(Effect.result(Effect.tryPromise({ try: task, catch: (error) => error })))
    if (Exit.isFailure(exit)) throw new Error(`${this.process.name} was killed`)
    if (exit.value._tag === "Failure") throw exit.value.failure
    return exit.value.success
  }

  /** Must be called in the node's process. */
  open(topic: string, options: ShardOptions = plainOptions): Promise<Shard> {
    return run(this.engine.open(idOf(topic), options))
  }
}

export class ObjectWorld {
  readonly world: VirtualWorld
  readonly inner = Effect.runSync(MemoryObjectStore.make)
  treat: (request: StoreRequest) => Treatment = () => undefined
  private readonly server: VirtualProcess

  constructor(seed = 1) {
    this.world = new VirtualWorld({ seed })
    this.server = this.world.process("store")
  }

  /** Starts a node. Rejects if it is killed meanwhile. */
  async start(
    { budget = noBudget, ...options }: Partial<ObjectEngine.ObjectEngineOptions> & { readonly budget?: Budget } = {},
    engineLayer = ObjectEngine.layer
  ): Promise<ObjectNode> {
    const node = new ObjectNode(this.world.process(`node-${this.world.processes.length}`))
    const layer = Layer.provide(engineLayer({ name: "s3", ...quickMerges, ...options }), [
      Layer.succeed(ObjectStore, this.storeOf(node)),
      Layer.succeed(MemoryBudget, budget)
    ])
    const exit = await node.process.start(layer)
    if (Exit.isFailure(exit)) throw new Error(`${node.process.name} did not start`)
    node.engine = Context.get(exit.value, ShardEngine)
    return node
  }

  /** The content of every object, as text. */
  objects(): ReadonlyMap<string, string> {
    const found = new Map<string, string>()
    for (let after: string | undefined = ""; after !== undefined;) {
      const page: Effect.Success<ReturnType<ObjectStoreService["list"]>> = Effect.runSync(this.inner.list("", { after }))
      for (const { key } of page.objects) found.set(key, Effect.runSync(this.inner.get(key)).bytes.toString("latin1"))
      after = page.next
    }
    return found
  }

  keys(pattern: RegExp): ReadonlyArray<string> {
    return [...this.objects().keys()].filter((key) => pattern.test(key))
  }

  /** The keys of the objects that contain a text. */
  holding(text: string): ReadonlyArray<string> {
    return [...this.objects()].filter(([, content]) => content.includes(text)).map(([key]) => key)
  }

  /** A request that was sent reaches the store, whatever happens to its node meanwhile. */
  storeOf(node: ObjectNode): ObjectStoreService {
    const { inner, server } = this
    const send = <A, E>(verb: StoreRequest["verb"], key: string, call: Effect.Effect<A, E>) =>
      Effect.callback<A, E | ObjectStoreError>((resume) => {
        if (!node.process.alive) return
        const treatment = this.treat({ node, verb, key })
        const answer = (result: Effect.Effect<A, E | ObjectStoreError>) => node.process.post(() => resume(result), 5)
        if (treatment === "throttled")
          return answer(Effect.fail(new ObjectStoreError({ reason: "throttled", message: "slow down" })))
        if (typeof treatment === "string") answer(Effect.fail(unreachable))
        if (treatment === "error") return
        const serve = () => {
          const exit = Effect.runSyncExit(call)
          if (typeof treatment !== "string") answer(exit)
        }
        server.post(serve, typeof treatment === "number" ? treatment : treatment === "late" ? 1000 * server.random() + 6 : 4)
      })
    return {
      put: (key, bytes, condition) => send("put", key, inner.put(key, Buffer.from(bytes), condition)),
      putLarge: (key, source) => send("putLarge", key, inner.putLarge(key, source)),
      get: (key, range) => send("get", key, inner.get(key, range)),
      head: (key) => send("head", key, inner.head(key)),
      list: (prefix, options) => send("list", prefix, inner.list(prefix, options)),
      deleteMany: (keys) => send("deleteMany", keys.join(" "), inner.deleteMany(keys))
    }
  }
}
