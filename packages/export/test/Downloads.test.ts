import { expect, it } from "@effect/vitest"
import { Budget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as Latch from "effect/Latch"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import { Downloads } from "../src/Downloads.js"

const budget = new Budget()

/** A download whose content never ends. The client either reads all that there is, or stops at the first piece. */
const start = (downloads: Downloads, tenant: string, client: "reads" | "pauses") =>
  Effect.gen(function* () {
    const state = { hasBegun: false, isDisconnected: false }
    const closed = Latch.makeUnsafe()
    const destroy = () => {
      state.isDisconnected = true
      closed.openUnsafe()
    }
    const request = HttpServerRequest.fromWeb(Object.assign(new Request("http://localhost"), { socket: { destroy } }))
    const download = Effect.flatMap(downloads.begin(tenant), (watched) => {
      state.hasBegun = true
      const content = watched(Stream.concat(Stream.make(new Uint8Array(1)), Stream.never))
      return Effect.race(
        Stream.runForEach(content, () => (client === "reads" ? Effect.void : Effect.never)),
        closed.await
      )
    })
    const fiber = yield* download.pipe(
      Effect.scoped,
      Effect.provideService(HttpServerRequest.HttpServerRequest, request),
      Effect.forkChild({ startImmediately: true })
    )
    return { state, fiber }
  })

it.effect("a paused download gives up its turn only when another waits, and a tenant cannot take all turns", () =>
  Effect.gen(function* () {
    const downloads = new Downloads(budget)
    const paused = yield* start(downloads, "a", "pauses")
    const reading = yield* Effect.replicateEffect(start(downloads, "a", "reads"), 3)
    const other = yield* start(downloads, "b", "reads")
    yield* TestClock.adjust("11 seconds")
    expect([paused.state.isDisconnected, other.state.hasBegun]).toEqual([false, true])
    const fifth = yield* start(downloads, "a", "reads")
    yield* TestClock.adjust("1 second")
    expect([paused.state.isDisconnected, fifth.state.hasBegun]).toEqual([true, true])
    const sixth = yield* start(downloads, "a", "reads")
    yield* TestClock.adjust("21 seconds")
    expect(yield* Effect.flip(Fiber.join(sixth.fiber))).toMatchObject({ status: 503, error: "Busy" })
    expect(reading.some(({ state }) => state.isDisconnected)).toBe(false)
  })
)

it.effect("a paused download keeps its turn while an export waits only for the limit of another tenant", () =>
  Effect.gen(function* () {
    const downloads = new Downloads(budget)
    const paused = yield* start(downloads, "a", "pauses")
    yield* Effect.replicateEffect(start(downloads, "b", "reads"), 5)
    yield* Effect.replicateEffect(start(downloads, "c", "reads"), 3)
    yield* TestClock.adjust("11 seconds")
    expect(paused.state.isDisconnected).toBe(false)
    // All eight turns are taken, and this export can use any of them.
    const ninth = yield* start(downloads, "d", "reads")
    yield* TestClock.adjust("1 second")
    expect([paused.state.isDisconnected, ninth.state.hasBegun]).toEqual([true, true])
  })
)

it.effect("an export beyond the configured number is refused with the name of the setting", () =>
  Effect.gen(function* () {
    const downloads = new Downloads(budget, 1)
    yield* start(downloads, "a", "reads")
    const { fiber } = yield* start(downloads, "b", "reads")
    yield* TestClock.adjust("20 seconds")
    expect((yield* Effect.flip(Fiber.join(fiber))).message).toMatch(/runs 1 exports .* admin\.exportsMax/)
  })
)

it.effect("a small node runs fewer exports, and names its budget when it refuses one", ({ onTestFinished }) =>
  Effect.gen(function* () {
    budget.update({ limitBytes: 256 * 2 ** 20, workingBytes: 80 * 2 ** 20 })
    onTestFinished(() => budget.update({ limitBytes: Number.POSITIVE_INFINITY, workingBytes: Number.POSITIVE_INFINITY }))
    const downloads = new Downloads(budget)
    yield* Effect.replicateEffect(start(downloads, "a", "reads"), 2)
    const { fiber } = yield* start(downloads, "a", "reads")
    yield* TestClock.adjust("20 seconds")
    expect((yield* Effect.flip(Fiber.join(fiber))).message).toMatch(/runs 4 exports .* node\.memoryBytes/)
  })
)

it.effect("a paused download ends while the node sheds stalled clients", ({ onTestFinished }) =>
  Effect.gen(function* () {
    const downloads = new Downloads(budget)
    const [paused, reading] = [yield* start(downloads, "a", "pauses"), yield* start(downloads, "a", "reads")]
    budget.update({ stage: memoryStage.slowing })
    onTestFinished(() => budget.update({ stage: memoryStage.normal }))
    yield* TestClock.adjust("3 seconds")
    expect(paused.state.isDisconnected).toBe(false)
    budget.update({ stage: memoryStage.shedding })
    yield* TestClock.adjust("3 seconds")
    expect([paused.state.isDisconnected, reading.state.isDisconnected]).toEqual([true, false])
  })
)
