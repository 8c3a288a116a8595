/**
 * The cost of an operation does not grow with the cluster.
 */
import { expect, it } from "vitest"
import { operationCosts } from "./OperationCosts.js"

it("six nodes write at most 1.5 times the bytes of three for a connect, a subscription, a session's message and a retained publish", async () => {
  const three = await operationCosts(3, 360)
  const six = await operationCosts(6, 360)
  for (const name of [
    "connect",
    "persistentConnect",
    "subscribe",
    "firstSessionMessage",
    "sessionMessage",
    "retainedPublish"
  ] as const) {
    expect(three[name].bytes, name).toBeGreaterThan(20)
    expect(six[name].bytes, name).toBeLessThanOrEqual(1.5 * three[name].bytes)
  }
  // A subscription asks its filter's owner and the owner of its retained messages, which asks its two replicas.
  expect(six.subscribe.messages).toBeLessThan(8.5)
})
