import { systemTime } from "@effectmq/runtime/clock/Time"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { TopicReplays, type TopicReplaysParts } from "../src/bound/TopicReplays.js"

/** A tenant with one bound topic, whose reads never end. */
const tenantWithReplays = (count: number) => {
  const topic = { name: "history", topicId: 1, partitions: 1, mqttFilter: "#" }
  const read = vi.fn(() => Effect.never)
  const shard = { offsetForTimestamp: () => Effect.succeed(0), startOffset: () => 0, committedOffset: () => 1, read }
  const bound = new Map([[topic.name, { topic, partitions: [{ isRemote: false, shard }] }]])
  const replays = new TopicReplays({
    topics: { wanted: [topic], bound, latest: () => topic } as unknown as TopicReplaysParts["topics"],
    engines: ShardEngines.make([]),
    time: systemTime,
    following: {
      run: (effect) => {
        const fiber = Effect.runFork(effect)
        onTestFinished(() => fiber.interruptUnsafe())
      }
    },
    elsewhere: undefined
  })
  const request = { filter: "a", sinceMs: 0, mayRead: () => true, hasRoom: () => true, deliver: () => {}, ended: () => {} }
  for (let started = 0; started < count; started++) replays.start(request)
  return read
}

it("lets only a few replays of a tenant read at once, so that another tenant's replay does not wait for them all", async () => {
  const [loud, quiet] = [tenantWithReplays(200), tenantWithReplays(1)]
  await vi.waitFor(() => expect([loud.mock.calls.length, quiet.mock.calls.length]).toEqual([4, 1]))
})
