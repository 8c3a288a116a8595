import { expect, it } from "vitest"
import { composite, compositeOf } from "../../src/internal/amqp10/codec/Composite.js"
import type { Value } from "../../src/internal/amqp10/codec/Value.js"
import { SentDeliveries } from "../../src/internal/amqp10/SentDeliveries.js"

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
