import { expect, it } from "@effect/vitest"
import * as MemoryObjectStore from "@effectmq/storage/MemoryObjectStore"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as TestClock from "effect/testing/TestClock"
import { StoreAvailability } from "../src/objectStores/StoreAvailability.js"

/** Reads from a store whose answers wait for `before`. */
const reading = (before: (key: string) => Effect.Effect<void>) =>
  Effect.gen(function* () {
    const inner = yield* MemoryObjectStore.make
    yield* inner.put("a", Buffer.from("stored"))
    const get = (key: string) => Effect.andThen(before(key), inner.get(key))
    const { store } = new StoreAvailability({ ...inner, get }, yield* Effect.scope)
    return { read: Effect.match(store.get("a"), { onFailure: ({ reason }) => reason, onSuccess: ({ bytes }) => String(bytes) }) }
  })

const aMinuteLater = <A>(effect: Effect.Effect<A>) =>
  Effect.zipWith(effect, TestClock.adjust("1 minute"), (result) => result, { concurrent: true })

it.effect("gives up on a store that hangs, then fails without waiting, and reads again when it is back", () =>
  Effect.gen(function* () {
    const gate = yield* Latch.make()
    const { read } = yield* reading(() => gate.await)
    expect(yield* aMinuteLater(read)).toBe("unreachable")
    expect(yield* read).toBe("unreachable")
    yield* aMinuteLater(gate.open)
    expect(yield* read).toBe("stored")
  })
)

it.effect("waits for a slow read while the store answers", () =>
  Effect.gen(function* () {
    const { read } = yield* reading((key) => (key === "a" ? Effect.sleep("10 seconds") : Effect.void))
    expect(yield* aMinuteLater(read)).toBe("stored")
  })
)
