import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { pull } from "../src/internal/remoting/consume.js"

it.each([
  { batchBytes: 500_000, chargedBytes: 500_000 },
  { batchBytes: 10, chargedBytes: 100 }
])("a paced pull of 100 bytes that reads $batchBytes takes $chargedBytes from the intake", ({ batchBytes, chargedBytes }) => {
  processMemory.intakeBytes = 1000
  onTestFinished(() => void (processMemory.intakeBytes = Number.POSITIVE_INFINITY))
  const Read = ({ bytesMax }: { readonly bytesMax: number }) =>
    Effect.succeed({ endOffset: 1, batches: bytesMax === 0 ? [] : [Buffer.alloc(batchBytes)] })
  const run = (read: () => Effect.Effect<unknown>, done: (result: unknown) => void) => done(Effect.runSync(read()))
  const request = {
    broker: {
      topics: { readable: () => ({ partitions: 1 }) },
      consumers: { Read, epochOf: String },
      runs: {},
      run,
      attempt: () => {}
    },
    client: { group: String, connection: { saturated: false } },
    session: { subscriptions: new WeakMap(), messageBytes: 100, turns: new FairQueue({ runningMax: Number.POSITIVE_INFINITY }) },
    text: String,
    optional: () => undefined,
    integer: () => 0
  }
  pull(request as never, true, () => {})
  expect(processMemory.intakeBytes).toBe(1000 - chargedBytes)
})
