import { RemoteQueue } from "@effectmq/queues/RemoteQueue"
import { expect, it } from "vitest"
import { afterCancels } from "../src/internal/afterCancels.js"
import { QueueWorld } from "./QueueWorld.js"

const closing = () => {
  const { time, turns } = new QueueWorld()
  const events: Array<string> = []
  const answers: Array<() => void> = []
  const queue = (): RemoteQueue =>
    Object.assign(Object.create(RemoteQueue.prototype), { turns, whenCurrent: (answer: () => void) => answers.push(answer) })
  const connection = { isClosed: false, hold: () => events.push("hold"), release: () => events.push("release") }
  afterCancels(connection, new Set([queue(), queue()]), () => events.push("close-ok"))
  return { answers, events, time }
}

it("a close is answered when every auto-delete queue has seen its cancel", () => {
  const { answers, events, time } = closing()
  answers[0]?.()
  expect(events).toEqual(["hold"])
  answers[1]?.()
  expect(events).toEqual(["hold", "close-ok", "release"])
  time.advance(1000)
  expect(events).toHaveLength(3)
})

it("a queue that does not answer delays a close by only a second", () => {
  const { answers, events, time } = closing()
  time.advance(1000)
  expect(events).toEqual(["hold", "close-ok", "release"])
  for (const answer of answers) answer()
  expect(events).toHaveLength(3)
})
