import { Delayed } from "@effectmq/messaging/delayed/Delayed"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { openTopics } from "../src/topics/SharedTopics.js"
import { messageOf } from "./QueueWorld.js"

it("while the heap is nearly full, a delayed exchange refuses a client's message, but a dead letter still waits", () => {
  const time = new ManualTime()
  const delayed = Effect.runSync(Delayed.open(new ManualShard(), time, { countMax: 10, bytesMax: 1e6 }))
  delayed.isHeapFull = () => true
  const topics = Effect.runSync(openTopics({ space: () => Effect.succeed({ delayed, time }) } as never, "default"))
  for (const isDeadLetter of [false, true]) {
    topics.delay("later", messageOf(1), 60_000, undefined, 0, [], undefined, isDeadLetter)
    expect(delayed.count).toBe(isDeadLetter ? 1 : 0)
  }
})
