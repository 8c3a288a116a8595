/**
 * The object store that all nodes of a simulated cluster share. A request that a node has sent reaches the store, even if the node is killed
 * or paused meanwhile. Links between nodes do not affect it, so a node that is cut off can still write.
 */
import * as MemoryObjectStore from "@effectmq/storage/MemoryObjectStore"
import { ObjectStore, ObjectStoreError, type ObjectStoreService } from "@effectmq/storage/ObjectStore"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { SeededRandom } from "../world/SeededRandom.js"
import type { SimulatedMachine } from "../SimulatedMachine.js"
import type { VirtualProcess } from "../world/VirtualProcess.js"
import type { VirtualWorld } from "../world/VirtualWorld.js"

/** With these sizes and times, a run of a minute goes through all levels of merging, and through sweeps. */
const engineOptions = {
  segmentBytes: 30_000,
  ownSegmentBytes: 8000,
  mergeBytes: 40_000,
  mergeRunsMax: 4,
  checkpointObjects: 6,
  cacheBytes: 10_000,
  cleanIntervalMs: 1000,
  mergeAfterMs: 2000,
  purgeAfterMs: 4000,
  sharedMsMax: 40_000,
  sweepIntervalMs: 15_000
}

/** `dropped`: the request has no effect. `lost`: it has, but its answer is lost. `late`: it takes effect after the node has given up on it. */
const failures = ["dropped", "lost", "late", "throttled"] as const

const mergeKeys = /^topics\/(segments\/|log\/[^/]+\/(s\d-|checkpoint))/

interface Outage {
  /** undefined: all nodes. */
  readonly nodeId: number | undefined
  /** How long a request waits before it fails. */
  readonly timeoutMs: number
}

export interface MergeRequest {
  readonly nodeId: number
  /** The uploaded object. A deletion has none. */
  readonly bytes: Buffer | undefined
}

export class SimulatedBucket {
  /** The share of requests that fail outside of outages. */
  failureChance = 0
  /** Each is called when a node sends a request of a merge, and may return a delay for it in milliseconds. */
  readonly mergeListeners = new Set<(request: MergeRequest) => number | undefined>()
  private readonly store = Effect.runSync(MemoryObjectStore.make)
  private readonly outages = new Set<Outage>()
  private readonly random: SeededRandom

  constructor(private readonly world: VirtualWorld) {
    this.random = new SeededRandom(world.seed, 30)
  }

  /** The store fails for this node or for all nodes, until `lasts` resolves. */
  async outage(nodeId: number, lasts: () => Promise<void>): Promise<void> {
    const outage = { nodeId: this.random.chance(0.5) ? nodeId : undefined, timeoutMs: this.random.pick([5, 6000]) }
    this.world.note(
      `* requests of ${outage.nodeId === undefined ? "all nodes" : `node ${nodeId}`} fail after ${outage.timeoutMs} ms`
    )
    this.outages.add(outage)
    await lasts()
    this.outages.delete(outage)
  }

  /** The content of the objects whose keys begin with `prefix`. */
  objects(prefix: string): ReadonlyMap<string, Buffer> {
    const found = new Map<string, Buffer>()
    for (let after: string | undefined = ""; after !== undefined;) {
      const page: Effect.Success<ReturnType<ObjectStoreService["list"]>> = Effect.runSync(this.store.list(prefix, { after }))
      for (const { key } of page.objects) found.set(key, Effect.runSync(this.store.get(key)).bytes)
      after = page.next
    }
    return found
  }

  /** The bucket as the current incarnation of a node's process uses it. */
  forNode(nodeId: number, process: VirtualProcess): NonNullable<SimulatedMachine["bucket"]> {
    const { incarnation } = process
    const isRunning = () => process.alive && process.incarnation === incarnation
    const send = <A>(call: Effect.Effect<A, ObjectStoreError>, merge?: Pick<MergeRequest, "bytes">) =>
      Effect.callback<A, ObjectStoreError>((resume) => {
        if (!isRunning()) return
        const delays = merge === undefined ? [] : [...this.mergeListeners].map((listener) => listener({ nodeId, ...merge }) ?? 0)
        this.deliver(nodeId, call, Math.max(0, ...delays), (result, afterMs) => {
          if (isRunning()) process.post(() => resume(result), afterMs)
        })
      })
    return { engineOptions, store: (folder) => Layer.succeed(ObjectStore, this.folderOf(`${folder}/`, send)) }
  }

  private deliver<A>(
    nodeId: number,
    call: Effect.Effect<A, ObjectStoreError>,
    delayMs: number,
    answer: (result: Effect.Effect<A, ObjectStoreError>, afterMs: number) => void
  ): void {
    const { random, world } = this
    const fail = (reason: "unreachable" | "throttled", afterMs: number) =>
      answer(Effect.fail(new ObjectStoreError({ reason, message: `the simulated store is ${reason}` })), afterMs)
    const outage = [...this.outages].find((one) => (one.nodeId ?? nodeId) === nodeId)
    if (outage !== undefined) return fail("unreachable", outage.timeoutMs)
    const failure = random.chance(this.failureChance) ? random.pick(failures) : undefined
    if (failure !== undefined) fail(failure === "throttled" ? failure : "unreachable", 50)
    if (failure === "dropped" || failure === "throttled") return
    const serve = () => {
      const exit = Effect.runSyncExit(call)
      if (failure === undefined) answer(exit, random.int(2, 20))
    }
    world.root.post(serve, delayMs + (failure === "late" ? random.int(60, 3000) : random.int(2, 20)))
  }

  private folderOf(
    folder: string,
    send: <A>(call: Effect.Effect<A, ObjectStoreError>, merge?: Pick<MergeRequest, "bytes">) => Effect.Effect<A, ObjectStoreError>
  ): ObjectStoreService {
    const { store } = this
    const put: ObjectStoreService["put"] = (key, given, condition) =>
      Effect.suspend(() => {
        const bytes = Buffer.from(given)
        return send(store.put(folder + key, bytes, condition), mergeKeys.test(folder + key) ? { bytes } : undefined)
      })
    return {
      put,
      putLarge: (key, source) => Effect.flatMap(source.read(0, source.sizeBytes), (bytes) => put(key, bytes)),
      get: (key, range) => send(store.get(folder + key, range)),
      head: (key) => Effect.map(send(store.head(folder + key)), (info) => ({ ...info, key })),
      list: (prefix, options) =>
        Effect.map(
          send(store.list(folder + prefix, { ...options, after: folder + (options?.after ?? "") })),
          ({ next, objects }) => ({
            next: next?.slice(folder.length),
            objects: objects.map((info) => ({ ...info, key: info.key.slice(folder.length) }))
          })
        ),
      deleteMany: (keys) =>
        send(store.deleteMany(keys.map((key) => folder + key)), keys[0]?.startsWith("log/") ? { bytes: undefined } : undefined)
    }
  }
}
