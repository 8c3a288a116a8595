import * as Latch from "effect/Latch"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { expect, it } from "vitest"
import { NamedTurns } from "../src/moves/NamedTurns.js"

it("runs the callers of one name in their order, although one is interrupted, and other names beside them", async () => {
  const turns = new NamedTurns()
  const events: Array<string> = []
  const gate = Latch.makeUnsafe(false)
  const note = (event: string) => Effect.sync(() => events.push(event))
  const call = (name: string, caller: number) =>
    Effect.runFork(turns.run(name, Effect.all([note(`${name}${caller} begins`), gate.await, note(`${name}${caller} ends`)])))
  const fibers = [call("a", 1), call("a", 2), call("a", 3), call("a", 4), call("b", 1)]
  await Effect.runPromise(Fiber.interrupt(fibers[1]))
  expect(events).toEqual(["a1 begins", "b1 begins"])
  gate.openUnsafe()
  await Effect.runPromise(Fiber.awaitAll([...fibers, call("a", 5)]))
  const ofA = events.filter((event) => event.startsWith("a"))
  expect(ofA).toEqual([1, 3, 4, 5].flatMap((caller) => [`a${caller} begins`, `a${caller} ends`]))
})
