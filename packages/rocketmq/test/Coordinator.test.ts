import { expect, it } from "@effect/vitest"
import { StorageError } from "@effectmq/storage/StorageError"
import { ManualShard } from "@effectmq/testing/ManualShard"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type { ConsumerPorts } from "../src/consumers/ConsumerPorts.js"
import { Coordinator } from "../src/consumers/Coordinator.js"
import { Cursors } from "../src/consumers/Cursors.js"

const place = { tenant: "default", group: "g", topic: "t", topicId: 7, partition: 0 }
const metadata = { image: () => ({ nodesById: { size: 3 } }) }
const diskFull = new StorageError({ reason: "full", message: "the disk is full", isDeviceFault: true })

it.live.each([
  ["commit", 3, -1],
  ["fail", 1, "unavailable"],
  ["full disk", 3, "unavailable"],
  ["full disk", 1, -1]
] as const)("in a cluster, a missing position is reported only by the proven owner (%s)", ([outcome, replicaCount, answer]) =>
  Effect.gen(function* () {
    const shard = new ManualShard()
    const ports = { metadata, isReplicated: () => replicaCount > 1 } as unknown as ConsumerPorts
    const coordinator = new Coordinator("default", yield* Cursors.open(shard), ports)
    const query = yield* Effect.fork(Effect.catchAll(coordinator.Position(place), ({ reason }) => Effect.succeed(reason)))
    yield* Effect.promise(() => expect.poll(() => shard.waiting, { timeout: 30_000, interval: 5 }).toBe(1))
    if (outcome === "full disk") shard.failure = diskFull
    if (outcome === "commit") shard.commit()
    else shard.fail()
    expect(yield* Fiber.join(query)).toBe(answer)
    expect([...(yield* Cursors.open(shard.afterCrash(0))).all()]).toEqual([])
  })
)
