import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { WriteGate } from "../src/engines/WriteGate.js"

it("a partition that was handed to another group takes no append until it is given back", () =>
  Effect.gen(function* () {
    const gate = new WriteGate()
    const engine = gate.guard(yield* ShardEngine)
    const open = (partition: number) =>
      engine.open({ tenant: "default", topic: "t", partition }, { durability: "os", cleanup: "delete" })
    const [moved, other] = [yield* open(0), yield* open(1)]
    const append = (shard: typeof moved) =>
      Effect.callback<string | number>((resume) => {
        const builder = new RecordBatchBuilder()
        builder.append(1, "key", Buffer.from("value"))
        shard.append(builder.finish(), (error, offset) => resume(Effect.succeed(error?.reason ?? offset)))
      })
    gate.departed.add(shardIdToString(moved.id))
    expect([yield* append(moved), yield* append(other)]).toEqual(["not-owner", 0])
    gate.departed.clear()
    expect(yield* append(moved)).toBe(0)
  }).pipe(Effect.provide(MemoryEngine.layer()), Effect.runPromise))

it("a group stores no snapshot in a shard that it has lost", () =>
  Effect.gen(function* () {
    const gate = new WriteGate()
    const memory = yield* ShardEngine
    const written: Array<string> = []
    const snapshotSlot = () => ({
      read: () => undefined,
      isEmpty: () => written.length === 0,
      write: (bytes: Uint8Array) => void written.push(String(bytes))
    })
    const engine = gate.guard({
      ...memory,
      open: (id, options) => Effect.map(memory.open(id, options), (shard) => Object.assign(shard, { snapshotSlot }))
    })
    const shard = yield* engine.open({ tenant: "default", topic: "t", partition: 0 }, { durability: "os", cleanup: "delete" })
    const slot = shard.snapshotSlot?.()
    gate.departed.add(shardIdToString(shard.id))
    slot?.write(Buffer.from("departed"))
    expect(slot?.isEmpty?.()).toBe(true)
    gate.departed.clear()
    slot?.write(Buffer.from("returned"))
    expect(slot?.isEmpty?.()).toBe(false)
    gate.close()
    slot?.write(Buffer.from("closed"))
    expect(written).toEqual(["returned"])
  }).pipe(Effect.provide(MemoryEngine.layer()), Effect.runPromise))
