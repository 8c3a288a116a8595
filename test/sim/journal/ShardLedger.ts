/**
 * A controller that appends, trims, removes and reads, and what must hold of it: a record that was acknowledged, or that a reader has seen, is at its
 * offset in every later epoch.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import * as Effect from "effect/Effect"

export const kept: ShardOptions = { durability: "fsync", cleanup: "delete" }

export const recordsOf = (shard: Shard, from = shard.startOffset()) => {
  const records = new Map<number, string>()
  const visit = (batch: Uint8Array) => forEachRecord(batch, ({ key, offset }) => void records.set(offset, String(key)))
  return Effect.as(replayShard(shard, from, visit), records)
}

export class ShardLedger {
  isWriting = true
  readonly known = new Map<number, { readonly value: string; readonly epoch: number }>()
  private trimmedTo = 0
  private values = 0

  constructor(
    private readonly random: SeededRandom,
    private readonly fault: (text: string) => void
  ) {}

  check(records: ReadonlyMap<number, string>, epoch: number): void {
    for (const [offset, one] of this.known) {
      if (offset < this.trimmedTo || one.epoch > epoch || records.get(offset) === one.value) continue
      return this.fault(`epoch ${epoch} has ${records.get(offset)} at ${offset}, where epoch ${one.epoch} had ${one.value}`)
    }
    if (new Set(records.values()).size < records.size) this.fault(`epoch ${epoch} has a record twice`)
    for (const [offset, value] of records) this.saw(offset, value, epoch)
  }

  activate(epoch: number) {
    return Effect.gen({ self: this }, function* () {
      const { random } = this
      const engine = yield* (yield* ShardEngines).engine("file")
      const idOf = (topic: string) => ({ tenant: "default", topic, partition: 0 })
      const log = yield* engine.open(idOf("log"), kept)
      this.check(yield* recordsOf(log), epoch)
      const append = (shard: Shard) => {
        const value = `v${++this.values}`
        const builder = new RecordBatchBuilder({ sizeBytes: 256 })
        builder.append(Date.now(), value, Buffer.alloc(random.chance(0.02) ? 20_000 : 10))
        shard.append(builder.finish(), (error, offset) => error === undefined && shard === log && this.saw(offset, value, epoch))
      }
      const step = Effect.gen({ self: this }, function* () {
        yield* Effect.sleep(random.pick([1, 5, 50, 150]))
        if (!this.isWriting) return
        for (let left = random.int(1, 3); left > 0; left--) append(log)
        const newest = yield* recordsOf(log, Math.max(log.startOffset(), log.committedOffset() - 2))
        for (const [offset, value] of newest) this.saw(offset, value, epoch)
        if (random.chance(0.3)) append(yield* engine.open(idOf("recreated"), kept))
        if (random.chance(0.03)) yield* engine.remove(idOf("recreated"))
        if (!random.chance(0.01)) return
        const offset = Math.floor(log.committedOffset() / 2)
        this.trimmedTo = Math.max(this.trimmedTo, offset)
        yield* log.trim(offset)
      })
      yield* Effect.forkScoped(Effect.forever(Effect.ignore(step)))
    })
  }

  private saw(offset: number, value: string, epoch: number): void {
    const before = this.known.get(offset)
    if (before === undefined) this.known.set(offset, { value, epoch })
    else if (before.value !== value)
      this.fault(`offset ${offset} is ${before.value} in epoch ${before.epoch}, and ${value} in ${epoch}`)
  }
}
