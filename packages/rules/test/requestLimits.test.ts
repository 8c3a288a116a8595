/** The limits on the requests that a sink has in flight for all partitions of a shard group. */
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import type { Connector } from "../src/Connector.js"
import { shovel } from "../src/connectors/shovel/shovel.js"
import { webhook } from "../src/connectors/webhook/webhook.js"
import type { Job } from "../src/jobs/Job.js"

const job = { host: { budget: noBudget }, environment: {} } as unknown as Job

const mostAtOnce = ({ sink }: Connector) => {
  let [running, runningMax] = [0, 0]
  const request = Effect.gen(function* () {
    runningMax = Math.max(runningMax, ++running)
    yield* Effect.promise(() => new Promise((resolve) => setImmediate(resolve)))
    running--
  })
  const all = Effect.all(Effect.replicate(sink?.inTurn?.(request) ?? request, 80), { concurrency: "unbounded" })
  return Effect.map(all, () => runningMax)
}

it("a shovel sends 32 of 80 partitions at once", async () => {
  const opened = shovel(job, { type: "shovel", topic: "t", to: { queue: "q" } })
  expect(await Effect.runPromise(Effect.scoped(Effect.flatMap(opened, mostAtOnce)))).toBe(32)
})

it("a webhook sends 64 of 80 partitions at once", async () => {
  expect(await Effect.runPromise(mostAtOnce(webhook(job, { type: "webhook", url: "http://127.0.0.1" })))).toBe(64)
})
