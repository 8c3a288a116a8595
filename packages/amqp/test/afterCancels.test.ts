import { RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"
import { expect, it } from "vitest"
import { afterCancels } from "../src/cluster/afterCancels.js"
import { composite, compositeOf } from "../src/codec/amqp10/Composite.js"
import type { Value } from "../src/codec/amqp10/Value.js"
import { ConsumerLink } from "../src/amqp10/links/ConsumerLink.js"
import { Session } from "../src/amqp10/Session.js"
import { QueueWorld } from "./QueueWorld.js"

const closing = () => {
  const { time, turns } = new QueueWorld()
  const events: Array<string> = []
  const answers: Array<() => void> = []
  const queue = (): RemoteQueue =>
    Object.assign(Object.create(RemoteQueue.prototype), { turns, whenCurrent: (answer: () => void) => answers.push(answer) })
  const connection = { isClosed: false, hold: () => events.push("hold"), release: () => events.push("release") }
  afterCancels(connection, new Set([queue(), queue()]), () => events.push("close-ok"))
  return { answers, events, queue, time }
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

it("a detach of AMQP 1.0 is answered when its auto-delete queue has seen the cancel", () => {
  const { answers, queue } = closing()
  const sent: Array<string | undefined> = []
  const peer = {
    budget: { memory: { give: () => {} } },
    context: { options: {} },
    stalled: new Set(),
    send: (_: number, performative: Value) => sent.push(compositeOf(performative)?.kind),
    ...{ hold: () => {}, release: () => {}, resumeStalled: () => {} }
  }
  const host = { topology: { handleOf: () => ({ definition: { autoDelete: true } }) } }
  const begin = compositeOf(composite("begin", { nextOutgoingId: 0, incomingWindow: 1, outgoingWindow: 1 }))
  const session = new Session(peer as never, { host } as never, 0, begin as never)
  session.linksByHandle.set(0, Object.assign(Object.create(ConsumerLink.prototype), { queue: queue(), end: () => {} }))
  session.onDetach({ handle: 0, closed: true } as never)
  expect(sent).toEqual(["begin"])
  answers.at(-1)?.()
  expect(sent).toEqual(["begin", "detach"])
})
