/**
 * A shard group that closes: the pauses between its controllers, and the wait for their last writes.
 */
import * as Semaphore from "effect/Semaphore"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { emptyImage } from "@effectmq/metadata/core/image/Image"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Shard } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import { expect, it, onTestFinished, vi } from "vitest"
import { Activation, type ActivationHost } from "../src/groups/Activation.js"
import { ProgressDeadline } from "../src/groups/ProgressDeadline.js"
import { RemoteActivation } from "../src/groups/RemoteActivation.js"
import type { WriteGate } from "../src/engines/WriteGate.js"
import * as MovingGroups from "../src/MovingGroups.js"
import { register } from "../src/ShardGroups.js"

const stopClock = () => {
  const clock = { nowMs: Math.ceil(performance.now()) }
  const spy = vi.spyOn(performance, "now").mockImplementation(() => clock.nowMs)
  onTestFinished(() => spy.mockRestore())
  return clock
}

/** Calls `before` ahead of each look at a deadline. */
const onLook = (before: () => void) => {
  const { hasPassed } = ProgressDeadline.prototype
  const looks = vi.spyOn(ProgressDeadline.prototype, "hasPassed").mockImplementation(function (this: ProgressDeadline) {
    before()
    return hasPassed.call(this)
  })
  onTestFinished(() => looks.mockRestore())
}

const batch = () => {
  const builder = new RecordBatchBuilder()
  builder.append(1, "session", undefined)
  return builder.finish()
}

/** Returns a function that stores one record through the gate. */
const writerOf = (gate: WriteGate) => {
  const shard = new ManualShard()
  const engine = { open: () => Effect.succeed(shard) } as unknown as ShardEngineService
  const gated: Shard = Effect.runSync(gate.guard(engine).open(shard.id, { durability: "os", cleanup: "delete" }))
  return () => {
    gated.append(batch(), () => {})
    shard.commit()
  }
}

/** Starts a group with one controller for each finalizer. */
const serve = async (...finalizers: ReadonlyArray<() => void>) => {
  const host = {
    metadata: { image: () => emptyImage, onChange: () => () => {} },
    meters: Effect.void,
    ownership: { doubt: { count: 0 } },
    links: { transportOf: () => ({ accept: () => Effect.void }), closeStale: () => {} },
    registrations: finalizers.map((one) => ({
      controller: () => Effect.addFinalizer(() => Effect.sync(one)),
      context: Context.empty()
    })),
    active: [],
    turnOf: () => Semaphore.makeUnsafe(1),
    turnToClose: Effect.void,
    closingWrites: { count: 0 },
    meterOf: () => ({ add: () => {} })
  } as unknown as ActivationHost
  const activation = new Activation(1, 1, host, async () => true)
  const serving = Effect.runFork(activation.run([]))
  await vi.waitFor(() => expect([serving.pollUnsafe(), activation.isServing]).toEqual([undefined, true]), { interval: 1 })
  return { activation, host, close: () => Effect.runPromise(Fiber.interrupt(serving)) }
}

it("lets the event loop turn between controllers that take long to close", async () => {
  const clock = stopClock()
  const events: Array<string> = []
  const slow = () => {
    events.push("closed")
    clock.nowMs += 50
    setImmediate(() => events.push("turn"))
  }
  await (await serve(slow, slow)).close()
  expect(events).toEqual(["closed", "turn", "closed", "turn"])
})

it("counts only the writes of a closing group as the progress of a stop", async () => {
  const { activation, close, host } = await serve(() => write())
  const write = writerOf(activation.gate)
  write()
  expect(host.closingWrites.count).toBe(0)
  await close()
  expect(host.closingWrites.count).toBe(1)
})

it.each([
  { writesForSeconds: 0, endsAfterSeconds: 5 },
  { writesForSeconds: 20, endsAfterSeconds: 25 },
  { writesForSeconds: 100, endsAfterSeconds: 45 }
])("waits $endsAfterSeconds s for a remote owner that writes for $writesForSeconds s", async (expected) => {
  const clock = stopClock()
  const host = { closingWrites: { count: 0 }, stopTimeoutMs: 45_000 }
  const remote = new RemoteActivation({} as never, () => new Promise(() => {}), host)
  Reflect.set(remote, "server", { link: { isClosed: false, send: () => {}, close: () => {} } })
  const write = writerOf(remote.gate)
  let seconds = 0
  onLook(() => {
    clock.nowMs += 1000
    if (++seconds <= expected.writesForSeconds) write()
  })
  await Effect.runPromise(Reflect.get(remote, "leave"))
  expect([seconds, host.closingWrites.count]).toEqual([expected.endsAfterSeconds, Math.min(seconds, expected.writesForSeconds)])
})

it("a node that stops waits for a group that writes for longer than ten seconds", async () => {
  const directory = mkdtempSync(join(tmpdir(), "closing-"))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const errors: Array<unknown> = []
  const controller = Effect.gen(function* () {
    const engine = yield* (yield* ShardEngines.ShardEngines).engine("file")
    const shard = yield* engine.open({ tenant: "default", topic: "t", partition: 0 }, { durability: "os", cleanup: "delete" })
    const store = Effect.callback<unknown>((resume) => void shard.append(batch(), (error) => resume(Effect.succeed(error))))
    yield* Effect.addFinalizer(() =>
      Effect.gen(function* () {
        const clock = stopClock()
        let lookCount = 0
        onLook(() => lookCount++)
        for (const step of [1, 2]) {
          errors.push(yield* store)
          clock.nowMs += 8000
          const seen = lookCount
          yield* Effect.promise(() => vi.waitFor(() => expect(lookCount, `step ${step}`).toBeGreaterThan(seen), 5000))
        }
        errors.push(yield* store)
      })
    )
  })
  await MovingGroups.started.pipe(
    Layer.provide(Layer.effectDiscard(register(() => controller))),
    Layer.provide(MovingGroups.layer({ nodeId: 1, host: "a", replicas: 1, groups: 1 })),
    Layer.provide(ShardEngines.layer({ file: { directory } })),
    Layer.provide(
      MetadataStore.layerMemory({ node: { nodeId: 1, name: "a", version: "0.8.4", addresses: [], roles: ["meta", "broker"] } })
    ),
    Layer.provide(PrometheusMeters.layerMemory),
    Layer.build,
    Effect.scoped,
    Effect.runPromise
  )
  expect(errors).toEqual([undefined, undefined, undefined])
})
