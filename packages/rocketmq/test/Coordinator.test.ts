import { expect, it } from "@effect/vitest"
import { ManualShard } from "@effectmq/testing/ManualShard"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type { ConsumerPorts } from "../src/consumers/ConsumerPorts.js"
import { Coordinator } from "../src/consumers/Coordinator.js"
import { Cursors } from "../src/consumers/Cursors.js"

const place = { tenant: "default", group: "g", topic: "t", topicId: 7, partition: 0 }
const ports = { metadata: { image: () => ({ nodesById: { size: 3 } }) } } as unknown as ConsumerPorts

it.live.each([
  ["commit", -1],
  ["fail", "unavailable"]
] as const)("in a cluster, a missing position is reported only after a write (%s)", ([outcome, answer]) =>
  Effect.gen(function* () {
    const shard = new ManualShard()
    const coordinator = new Coordinator("default", yield* Cursors.open(shard), ports)
    const query = yield* Effect.fork(Effect.catchAll(coordinator.Position(place), ({ reason }) => Effect.succeed(reason)))
    yield* Effect.promise(() => expect.poll(() => shard.waiting, { timeout: 30_000, interval: 5 }).toBe(1))
    shard[outcome]()
    expect(yield* Fiber.join(query)).toBe(answer)
    expect([...(yield* Cursors.open(shard.afterCrash(0))).all()]).toEqual([])
  })
)
