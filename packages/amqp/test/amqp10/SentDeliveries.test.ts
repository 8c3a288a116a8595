import { expect, it, vi } from "vitest"
import { composite, compositeOf } from "../../src/codec/amqp10/Composite.js"
import { binary, type Value } from "../../src/codec/amqp10/Value.js"
import { CoordinatorLink } from "../../src/amqp10/links/CoordinatorLink.js"
import { SentDeliveries } from "../../src/amqp10/SentDeliveries.js"

it.each([
  ["accepted", false],
  ["released", true]
])("a receiver that settles second is told %s if the loss of the link to the queue is %s", (outcome, isLost) => {
  const sent: Array<Value> = []
  const peer = { unsettledCount: 0, context: { counters: { acknowledged: 0 } } }
  const queue = { ack: () => {}, whenSettled: (callback: (isDurable: boolean) => void) => callback(true) }
  const deliveries = new SentDeliveries(peer as never, (performative) => sent.push(performative))
  deliveries.add(0, { deliveryCount: 0, isLost }, { queue, unsettledCount: 0 } as never)
  deliveries.dispose({ first: 0, last: 0, settled: false, state: compositeOf(composite("accepted", {})) } as never)
  const dispositions = sent.map((value) => compositeOf(value))
  expect(dispositions.map((one) => one?.kind === "disposition" && compositeOf(one.state)?.kind)).toEqual([outcome])
})

it.each([0, 2 ** 32 - 2500])("a transaction fails by any of many timed-out deliveries from id %i on, and by no other", (base) => {
  const txnId = binary(Buffer.from("tx"))
  const transaction = { failure: undefined as unknown, settle: () => {} }
  const peer = { unsettledCount: 0, context: { counters: { acknowledged: 0 } }, transactionsById: new Map([["tx", transaction]]) }
  const deliveries = new SentDeliveries(peer as never, () => {})
  const [slow, other] = [true, false].map((hasTimedOut) => ({ queue: {}, unsettledCount: 0, hasTimedOut }) as never)
  const idOf = (index: number) => (base + index) >>> 0
  for (let index = 0; index < 4000; index++) deliveries.add(idOf(index), { deliveryCount: 0 }, index % 2 === 0 ? slow : other)
  deliveries.takeAllOf(slow)
  const state = compositeOf(composite("transactionalState", { txnId, outcome: composite("accepted", {}) }))
  const fails = (first: number, last = first) => {
    transaction.failure = undefined
    deliveries.dispose({ first: idOf(first), last: idOf(last), settled: true, state } as never)
    return transaction.failure !== undefined
  }
  expect([0, 1, 2048, 3001, 3002, 3998, 3999].map((index) => fails(index))).toEqual([true, false, true, false, true, true, false])
  expect([fails(3101, 3103), fails(0, 3999), fails(0, 3999)]).toEqual([true, true, false])
})

it("a commit with an unknown outcome ends the connection, and is not rejected", () => {
  const session = { peer: { hold: () => {}, release: () => {}, transactionsById: new Map() }, send: vi.fn(), fail: vi.fn() }
  const commit = (done: (error: Error, isOutcomeUnknown: boolean) => void) => done(new Error("partial"), true)
  session.peer.transactionsById.set("tx", { commit })
  const link = new CoordinatorLink(session as never, { handle: 0 } as never)
  link["declaredKeys"].add("tx")
  link["discharge"]({ fail: false, txnId: binary(Buffer.from("tx")) } as never, 0)
  expect(session.send).not.toHaveBeenCalled()
  expect(session.fail.mock.calls).toMatchObject([[{}, { condition: "amqp:internal-error", scope: "connection" }]])
})
