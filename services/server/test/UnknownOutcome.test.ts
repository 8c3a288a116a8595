import { expect, it } from "@effect/vitest"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { ForwardingShard } from "@effectmq/storage/shards/ForwardingShard"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { AppendCallback } from "@effectmq/storage/Shard"
import { ExtraEngines } from "../src/storage/Storage.js"
import { api, wholeServer } from "./adminHarness.js"

const refusal = new StorageError({ reason: "io", message: "no quorum" })

class FailingShard extends ForwardingShard {
  override append(_: Uint8Array, done: AppendCallback): number {
    queueMicrotask(() => done(this.id.topic === "unknown" ? withUnknownOutcome(refusal) : refusal, -1))
    return -1
  }
}

const failingEngine = Layer.effect(
  ShardEngine,
  Effect.map(ShardEngine, (memory) =>
    ShardEngine.of({
      ...memory,
      name: "failing",
      open: (id, options) => Effect.map(memory.open(id, options), (shard) => new FailingShard(shard, id))
    })
  )
).pipe(Layer.provide(Layer.fresh(MemoryEngine.layer())))

it.live("the admin API tells a record that may be stored from one that is not", () =>
  Effect.gen(function* () {
    for (const [topic, status, error] of [
      ["unknown", 504, "OutcomeUnknown"],
      ["refused", 503, "Unavailable"]
    ] as const) {
      expect((yield* api(`/topics/${topic}`, { method: "PUT", body: { engine: "failing" } })).status).toBe(201)
      expect(yield* api(`/records/${topic}`, { method: "POST", body: { payload: "x" } })).toMatchObject({
        status,
        body: { error }
      })
    }
  }).pipe(Effect.provide(wholeServer()), Effect.provideService(ExtraEngines, [failingEngine]))
)
