/**
 * On a disk with little room, the engine searches for active segments whose records are all trimmed. With very many shards it searches only after a trim.
 */
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import { expect, it } from "vitest"
import type { Reserve } from "../src/disk/DiskReserve.js"
import type { FileLog } from "../src/engines/file/FileLog.js"
import { watchSpace } from "../src/engines/file/LogSpace.js"

it("searches very many shards only after a trim, while a seal fails, and once a minute", async () => {
  const counts = { looks: 0, seals: 0 }
  const active = { sealed: false, endOffset: 5 }
  const watched = {
    start: 0,
    trimNow: () => {},
    get segments() {
      counts.looks++
      return [active]
    }
  }
  const log = {
    cleanings: { count: 0 },
    inCleaningTurn: (run: () => Promise<void>) => run(),
    seal: async () => {
      active.sealed = ++counts.seals === 2
    },
    shardsByNumber: new Map(Array.from({ length: 1001 }, (_, at) => [at, at === 0 ? watched : { segments: [] }])),
    wal: {}
  }
  const reserve = { add: () => () => {}, isLow: () => true }
  const pass = (seconds: number) =>
    Effect.repeat(
      Effect.andThen(
        Effect.promise(() => new Promise(setImmediate)),
        TestClock.adjust(1000)
      ),
      { times: seconds - 1 }
    )

  await Effect.gen(function* () {
    yield* watchSpace(log as unknown as FileLog, reserve as unknown as Reserve)
    yield* pass(20)
    expect(counts).toEqual({ looks: 1, seals: 0 })
    watched.start = 5
    log.cleanings.count++
    yield* pass(20)
    expect(counts).toEqual({ looks: 4, seals: 2 })
    yield* pass(60)
    expect(counts).toEqual({ looks: 5, seals: 2 })
  }).pipe(Effect.scoped, Effect.provide(TestClock.layer()), Effect.runPromise)
})
