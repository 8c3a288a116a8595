import * as Chunk from "effect/Chunk"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { afterEach, expect, it, vi } from "vitest"
import { Table } from "../src/core/Table.js"
import { ImageView } from "../src/internal/ImageView.js"

afterEach(() => vi.restoreAllMocks())

it.each([
  [1, false],
  [5, false],
  [300, true]
])("a reader that is %i changes behind gets them as one delta; whole tables are compared: %s", (count, isWhole) =>
  Effect.gen(function* () {
    const view = new ImageView()
    const pull = Effect.map(yield* Stream.toPull(view.changes), Chunk.unsafeLast)
    yield* pull
    for (let index = 0; index < count; index++) {
      const before = view.image()
      const after = { ...before, version: index + 1, configByKey: before.configByKey.set(`key${index}`, index) }
      view.show({ before, after, events: undefined })
    }
    const keys = vi.spyOn(Table.prototype, "keys")
    const { after, config } = yield* pull
    expect([after.version, config.added.size, keys.mock.calls.length > 0]).toEqual([count, count, isWhole])
  }).pipe(Effect.scoped, Effect.runPromise)
)
