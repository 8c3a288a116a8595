/**
 * Effect's runtime in a `VirtualWorld`: its clocks, its scheduler and its fibers belong to the simulated processes.
 */
import { createHook } from "node:async_hooks"
import * as Clock from "effect/Clock"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Queue from "effect/Queue"
import * as Random from "effect/Random"
import * as Schedule from "effect/Schedule"
import * as Stream from "effect/Stream"
import { expect, it } from "vitest"
import { VirtualWorld } from "../src/world/VirtualWorld.js"

/** Forks, yields, sleeps, races and draws random numbers. It also counts long enough for the scheduler to interrupt it. */
const busyWork = (note: (text: string) => void) =>
  Effect.gen(function* () {
    const queue = yield* Queue.bounded<number>(2)
    const produce = Effect.flatMap(Random.nextIntBetween(0, 1000), (drawn) => Queue.offer(queue, drawn))
    yield* Effect.forkChild(Effect.repeat(produce, Schedule.jittered(Schedule.spaced("1 minute"))))
    yield* Effect.forkChild(Effect.repeat(Effect.andThen(Effect.yieldNow, produce), { times: 5 }))
    for (let step = 0; step < 10_000; step++) yield* Effect.sync(() => step)
    yield* Effect.race(Effect.sleep("1 hour"), Effect.sleep("1 second"))
    yield* Stream.runForEach(Stream.take(Stream.fromQueue(queue), 12), (drawn) =>
      Effect.map(Effect.all([Clock.currentTimeNanos, Clock.monotonicTimeNanos]), (times) => note(`${drawn} at ${times}`))
    )
  })

const runBusyWorld = async (seed: number, startMs?: number) => {
  const world = new VirtualWorld({ seed, startMs })
  await world.run(() =>
    Promise.all(["a", "b"].map((name) => world.process(name).run(busyWork((text) => world.note(`${name} ${text}`)))))
  )
  return { trace: world.trace, hash: world.traceHash, tasks: world.tasksRun }
}

it("fibers run the same for the same seed, whatever ran before", async () => {
  const first = await runBusyWorld(1, 1_000_000)
  expect(first.trace).toHaveLength(24)
  await Effect.runPromise(Effect.all([Clock.currentTimeNanos, Random.next], { concurrency: 2 }))
  // Effect's own clock would keep the origin of this run, which is less than a second away.
  expect((await runBusyWorld(2, 1_000_500)).hash).not.toBe(first.hash)
  expect(await runBusyWorld(1, 1_000_000)).toEqual(first)
})

it("fibers give no timer and no immediate to the real event loop", async () => {
  const world = new VirtualWorld({ seed: 1 })
  const one = world.process("one")
  const escaped: Array<string> = []
  const hook = createHook({ init: (_, type) => void (/^(Timeout|Immediate|MESSAGEPORT)$/.test(type) && escaped.push(type)) })
  one.supervisor = { enter: () => hook.enable(), leave: () => hook.disable(), crashed: (error) => world.fail(error) }
  const work = busyWork(() => {})
  // A fiber that a runner starts has Effect's default scheduler.
  const withDefaults = Effect.promise(() => Effect.runPromise(work))
  expect(await world.run(() => one.run(Effect.andThen(work, withDefaults)))).toEqual(Exit.void)
  expect(escaped).toEqual([])
  expect(world.nowMs).toBeGreaterThan(8 * 60_000)
})

it("each process has its own time in nanoseconds, also if the clocks differ by less than a second", async () => {
  const world = new VirtualWorld({ seed: 1, startMs: 1_000_000 })
  const [exact, ahead] = [world.process("exact"), world.process("ahead")]
  ahead.jumpClock(300)
  const times = await world.run(async () => [await exact.run(Clock.currentTimeNanos), await ahead.run(Clock.currentTimeNanos)])
  expect(times).toEqual([Exit.succeed(1_000_000_000_000n), Exit.succeed(1_000_300_000_000n)])
  expect(Effect.runSync(Clock.currentTimeNanos)).toBeGreaterThan(1_700_000_000n * 10n ** 9n)
})

it("a killed process runs no fiber and no finalizer, also after a restart or if another process wakes the fiber", async () => {
  const world = new VirtualWorld({ seed: 1 })
  const [killed, other] = [world.process("killed"), world.process("other")]
  const gate = Deferred.makeUnsafe<void>()
  const steps: Array<string> = []
  const step = (name: string) => Effect.sync(() => void steps.push(name))
  const fibers = Effect.gen(function* () {
    yield* Effect.forkDetach(Effect.andThen(Effect.sleep(20), step("slept")))
    yield* Effect.forkDetach(Effect.andThen(Deferred.await(gate), step("woken")))
    yield* Effect.sleep(10)
    yield* Effect.forkDetach(step("forked"))
    yield* Effect.promise(() => Effect.runPromise(Effect.forkDetach(step("forked by a runner"))))
    yield* step("last step")
    yield* Effect.sync(() => killed.kill())
    yield* step("went on")
  })
  await world.run(async () => {
    expect(Exit.isFailure(await killed.run(Effect.ensuring(fibers, step("finalized"))))).toBe(true)
    killed.revive()
    await other.run(Deferred.succeed(gate, undefined))
    await world.sleep(100)
  })
  expect(steps).toEqual(["last step"])
})

it("a fiber is not lost with another process that has scheduled it", async () => {
  const world = new VirtualWorld({ seed: 1 })
  const [taker, offerer] = [world.process("taker"), world.process("offerer")]
  const taken = await world.run(async () => {
    const made = await taker.run(Queue.unbounded<string>())
    const taking = taker.run(Effect.flatMap(made, Queue.take))
    await world.sleep(1)
    offerer.post(() => {
      if (Exit.isSuccess(made)) Queue.offerUnsafe(made.value, "offered")
      offerer.kill()
    })
    return taking
  })
  expect(taken).toEqual(Exit.succeed("offered"))
})
