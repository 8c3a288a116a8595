/** A link to a queue in another shard group, at `amqp.unacknowledgedMax`. */
import { expect, it, vi } from "vitest"
import { ConsumerLink } from "../../src/amqp10/internal/links/ConsumerLink.js"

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
