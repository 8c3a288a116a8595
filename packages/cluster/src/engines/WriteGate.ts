/**
 * Stands between one activation of a group and its engines. Once it is closed, nothing that is left of the activation can change a shard.
 */
import { byShardId, LargeWeakMap } from "@effectmq/runtime/collections/LargeWeakMap"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import { passBorrowing } from "@effectmq/storage/batches/BorrowedRead"
import { ForwardingShard } from "@effectmq/storage/shards/ForwardingShard"
import type { AppendCallback, ReadOptions, Shard, SnapshotSlot, StoredOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { wrapEngine } from "@effectmq/storage/wrapEngine"
import * as Effect from "effect/Effect"

const closed = definiteError({ reason: "not-owner", message: "the shard is no longer served by this node" })

class GatedShard extends ForwardingShard {
  constructor(
    shard: Shard,
    id: ShardId,
    private readonly gate: WriteGate,
    private readonly writes: { open: number }
  ) {
    super(shard, id)
  }

  override append(batch: Uint8Array, done: AppendCallback): number {
    return this.isRefusing ? refused(done) : super.append(batch, this.counted(batch, done))
  }

  override appendStored(batch: Uint8Array, done: AppendCallback, options?: StoredOptions): number {
    return this.isRefusing ? refused(done) : super.appendStored(batch, this.counted(batch, done), options)
  }

  override read(fromOffset: number, options: ReadOptions): ReturnType<Shard["read"]> {
    return Effect.map(this.shard.read(fromOffset, passBorrowing(options, GatedShard.prototype.read, this.shard)), (result) => {
      this.gate.onTraffic?.(result.batches.reduce((bytes, batch) => bytes + batch.length, 0))
      return result
    })
  }

  override snapshotSlot(): SnapshotSlot | undefined {
    const slot = super.snapshotSlot()
    if (slot === undefined) return undefined
    return {
      read: () => slot.read(),
      write: (snapshot) => {
        if (!this.isRefusing) slot.write(snapshot)
      },
      ...(slot.isEmpty && { isEmpty: slot.isEmpty.bind(slot) })
    }
  }

  override trim(offset: number): Effect.Effect<void, StorageError> {
    return this.gate.whileOpen(super.trim(offset))
  }

  override drop(from: number, to: number): void {
    if (!this.gate.isClosed) super.drop(from, to)
  }

  override holdRetention(keptFrom: () => number): void {
    const { gate } = this
    if (!gate.isClosed) super.holdRetention(() => (gate.isClosed ? Number.POSITIVE_INFINITY : keptFrom()))
  }

  override onCommitted(listener: (committedOffset: number) => void): () => void {
    if (this.gate.isClosed) return () => {}
    const stop = super.onCommitted(listener)
    this.gate.listening.add(stop)
    return () => {
      if (this.gate.listening.delete(stop)) stop()
    }
  }

  private get isRefusing(): boolean {
    const { departed, isClosed } = this.gate
    return isClosed || (departed.size > 0 && departed.has(shardIdToString(this.id)))
  }

  private counted(batch: Uint8Array, done: AppendCallback): AppendCallback {
    this.gate.onTraffic?.(batch.length)
    this.writes.open++
    return (error, baseOffset) => {
      this.writes.open--
      if (error === undefined) this.gate.onStored?.()
      done(error, baseOffset)
    }
  }
}

const refused = (done: AppendCallback): number => {
  queueMicrotask(() => done(closed, -1))
  return -1
}

export class WriteGate {
  isClosed = false
  /** Shards that have been handed to another group. */
  readonly departed = new Set<string>()
  readonly listening = new Set<() => void>()
  /** Called with the bytes of each append and each read. */
  onTraffic: ((bytes: number) => void) | undefined
  /** Called for each append that has succeeded. */
  onStored: (() => void) | undefined
  private readonly localWrites = { open: 0 }
  private readonly gated = new LargeWeakMap<Shard, Shard>(byShardId)

  /** Whether an append to a local engine is unfinished. A shared store fences its former writers by itself. */
  get isWriting(): boolean {
    return this.localWrites.open > 0
  }

  guard(engine: ShardEngineService): ShardEngineService {
    const writes = engine.isShared === true ? { open: 0 } : this.localWrites
    return wrapEngine(engine, {
      open: (id, options) =>
        Effect.map(this.whileOpen(engine.open(id, options)), (shard) => {
          const gated = this.gated.get(shard) ?? new GatedShard(shard, id, this, writes)
          this.gated.set(shard, gated)
          return gated
        }),
      remove: (id) => this.whileOpen(engine.remove(id)),
      fenced: () => (this.isClosed ? closed : engine.fenced())
    })
  }

  whileOpen<A>(effect: Effect.Effect<A, StorageError>): Effect.Effect<A, StorageError> {
    return Effect.suspend(() => (this.isClosed ? Effect.fail(closed) : effect))
  }

  close(): void {
    this.isClosed = true
    for (const stop of this.listening) stop()
    this.listening.clear()
  }
}
