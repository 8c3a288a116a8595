/** A link to a queue in another shard group: its credit at `amqp.unacknowledgedMax`, and the count in its flows. */
import { RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"
import { expect, it, vi } from "vitest"
import { ConsumerLink } from "../../src/amqp10/links/ConsumerLink.js"

const linkWith = (noAck: boolean) => {
  const peer = { unsettledCount: 0, unsettledMax: 2, context: {} }
  const stalled = new Set<unknown>()
  const hasRoom = (link: unknown) => {
    if (peer.unsettledCount >= peer.unsettledMax) stalled.add(link)
    return peer.unsettledCount < peer.unsettledMax
  }
  const session = { peer, hasRoom, isSending: () => false, sendFlow: vi.fn() }
  const answers: Array<() => void> = []
  const subscription = { resume: () => {}, whenDrained: (answer: () => void) => answers.push(answer) }
  const queue = { consume: () => subscription, counts: () => ({ ready: 0 }) }
  const link = new ConsumerLink(session as never, { handle: 0 } as never, { queue, options: { noAck } } as never)
  link.onFlow({ linkCredit: 100 } as never)
  return { answers, link, peer, session, stalled }
}

it("gives the queue no credit beyond the limit, and waits to be resumed there", () => {
  const { link, peer, stalled } = linkWith(false)
  const credits = [0, 1, 2].map((count) => {
    peer.unsettledCount = count
    return [link.creditLeft(), stalled.size]
  })
  expect(credits).toEqual([
    [2, 0],
    [1, 0],
    [0, 1]
  ])
})

it("gives the queue all its credit if its deliveries are settled already", () => {
  expect(linkWith(true).link.creditLeft()).toBe(100)
})

it("does not end a drain before it has asked the queue with credit", () => {
  const { answers, link, peer, session } = linkWith(false)
  peer.unsettledCount = 2
  link.onFlow({ linkCredit: 100, drain: true } as never)
  expect([answers.length, session.sendFlow.mock.calls.length]).toEqual([0, 0])
  peer.unsettledCount = 0
  link.resume()
  answers.shift()?.()
  expect(session.sendFlow.mock.calls).toMatchObject([[{ drain: true, linkCredit: 0 }]])
})

it("asks the queue again if another link has reached the limit during a drain", () => {
  const { answers, link, peer, session } = linkWith(false)
  link.onFlow({ linkCredit: 100, drain: true } as never)
  peer.unsettledCount = 2
  expect(link.creditLeft()).toBe(0)
  peer.unsettledCount = 0
  answers.shift()?.()
  expect([answers.length, session.sendFlow.mock.calls.length]).toEqual([1, 0])
  answers.shift()?.()
  expect(session.sendFlow.mock.calls).toMatchObject([[{ drain: true, linkCredit: 0 }]])
})

/** The proxy has heard of 7 ready messages. `answer` ends its oldest request with a newer count. */
const linkToProxy = () => {
  const sendFlow = vi.fn()
  const session = { peer: { context: {} }, hasRoom: () => true, isSending: () => false, sendFlow }
  const requests: Array<() => void> = []
  const ask = (callback: () => void) => requests.push(callback)
  const counts = { ready: 7 }
  const queue = Object.create(RemoteQueue.prototype, {
    isAttached: { value: true },
    fault: { value: undefined },
    counts: { value: () => counts },
    whenCurrent: { value: ask },
    consume: { value: () => ({ resume: () => {}, whenDrained: ask }) }
  })
  const link = new ConsumerLink(session as never, { handle: 0 } as never, { queue, options: { noAck: true } } as never)
  const answer = (ready: number) => {
    counts.ready = ready
    requests.shift()?.()
  }
  return { answer, flows: () => sendFlow.mock.calls.flat(), link, requests }
}

it.each([{ echo: true }, { drain: true }])("answers %o without credit with the current count", (request) => {
  const { answer, flows, link } = linkToProxy()
  link.onFlow({ linkCredit: 0, ...request } as never)
  expect(flows()).toEqual([])
  answer(3)
  expect(flows()).toMatchObject([{ available: 3, drain: "drain" in request }])
})

it("reports no available messages after a drain that left credit", () => {
  const { answer, flows, link } = linkToProxy()
  link.onFlow({ linkCredit: 5, drain: true } as never)
  answer(7)
  expect(flows()).toMatchObject([{ available: 0, deliveryCount: 5, drain: true }])
})

it("makes one more request for all echoes that arrive during a request", () => {
  const { answer, flows, link, requests } = linkToProxy()
  for (let count = 0; count < 100; count++) link.onFlow({ echo: true } as never)
  expect(requests).toHaveLength(1)
  answer(3)
  answer(2)
  expect([requests, flows()]).toMatchObject([[], [{ available: 3 }, { available: 2 }]])
})

it.each([{ echo: true }, { drain: true }])("does not answer %o after the link has ended", (request) => {
  const { answer, flows, link } = linkToProxy()
  link.onFlow({ linkCredit: 0, ...request } as never)
  link.isEnded = true
  answer(3)
  expect(flows()).toEqual([])
})
