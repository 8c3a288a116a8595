/**
 * A stop always ends.
 */
import { it } from "@effect/vitest"
import * as Mqtt from "@effectmq/mqtt/MqttProtocol"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Scheduler from "effect/Scheduler"
import * as TestClock from "effect/testing/TestClock"
import { expect, vi } from "vitest"
import { pausingScheduler } from "../src/warmUp/pausingScheduler.js"
import { withStopDeadline } from "../src/lifecycle/withStopDeadline.js"
import * as Presets from "../src/Presets.js"

/** The defects of a server with this finalizer, once it has been interrupted and the time has passed. */
const defectsOfStop = (finalizer: Effect.Effect<void>, seconds: number, oldestDiskCall?: () => object) =>
  Effect.gen(function* () {
    const started = yield* Latch.make()
    const server = Effect.ensuring(Effect.andThen(started.open, Effect.never), finalizer)
    const fiber = yield* Effect.forkChild(withStopDeadline({ stopTimeoutSeconds: 45, oldestDiskCall })(server))
    yield* started.await
    fiber.interruptUnsafe()
    yield* TestClock.adjust(`${seconds} seconds`)
    const exit = yield* Fiber.await(fiber)
    return Exit.isFailure(exit) ? exit.cause.reasons.filter(Cause.isDieReason).map(({ defect }) => String(defect)) : undefined
  })

it.effect("a stop waits for slow finalizers, and passes on their defects", () =>
  Effect.gen(function* () {
    expect(yield* defectsOfStop(Effect.sleep("50 seconds"), 50)).toEqual([])
    expect(yield* defectsOfStop(Effect.delay(Effect.die("not written"), "50 seconds"), 50)).toEqual(["not written"])
  })
)

it.effect("a stop whose finalizer hangs ends with an error", () =>
  Effect.gen(function* () {
    expect(yield* defectsOfStop(Effect.never, 550)).toEqual([expect.stringContaining("has not stopped within")])
  })
)

it.effect("a stop gets more time while a slow disk completes calls, but not while one call hangs", () =>
  Effect.gen(function* () {
    const idle = vi.spyOn(performance, "eventLoopUtilization").mockReturnValue({ idle: 1, active: 0, utilization: 0 })
    yield* Effect.addFinalizer(() => Effect.sync(() => idle.mockRestore()))
    const [slow, hanging] = [Effect.sleep("300 seconds"), {}]
    expect(yield* defectsOfStop(slow, 300, () => ({}))).toEqual([])
    expect(yield* defectsOfStop(slow, 300, () => hanging)).toEqual([expect.stringContaining("within 55 s")])
    expect(yield* defectsOfStop(Effect.never, 550, () => ({}))).toEqual([expect.stringContaining("within 550 s")])
  }).pipe(Effect.scoped)
)

it("concurrent work of a protocol ends at whichever yield of its fiber it is interrupted", async () => {
  const opsMax = 128
  const interruptAtEachYield = Effect.forEach(Array(2 * opsMax).keys(), (steps) =>
    Effect.gen(function* () {
      const concurrent = Effect.all([Effect.never, Effect.never], { concurrency: 2 })
      const work = Effect.andThen(
        Effect.replicateEffect(
          Effect.sync(() => {}),
          steps
        ),
        concurrent
      )
      const fiber = yield* Effect.forkChild(Effect.provideService(work, Scheduler.MaxOpsBeforeYield, opsMax))
      yield* Effect.yieldNow
      yield* Fiber.interrupt(fiber)
    })
  )
  const protocol = {
    ...Mqtt.registration,
    start: (...given) => Effect.andThen(interruptAtEachYield, Mqtt.registration.start(...given))
  } as typeof Mqtt.registration
  const broker = Presets.protocols(protocol).pipe(
    Layer.provide([Presets.passwords(() => false), Presets.allowAll, Presets.minimal]),
    Layer.provide(Presets.inMemory({ "mqtt.tcp.port": 0, "mqtt.ws.enabled": false }))
  )
  await Effect.runPromise(Effect.provide(Effect.void, broker))
})

it("concurrent work ends at whichever pause of the warm-up's scheduler it is interrupted", async () => {
  const work = Effect.forever(Effect.all([Effect.void, Effect.void], { concurrency: 2 }))
  for (let pauseAt = 1; pauseAt < 150; pauseAt++) {
    let asked = 0
    const resume = await new Promise<() => Promise<unknown>>((paused) => {
      const scheduler = pausingScheduler({
        isDue: () => ++asked === pauseAt,
        resume: (task) =>
          paused(() => {
            fiber.interruptUnsafe()
            task()
            return Effect.runPromise(Fiber.await(fiber))
          })
      })
      const fiber = Effect.runFork(work, { scheduler })
    })
    expect(await resume()).toMatchObject({ _tag: "Failure" })
  }
})
