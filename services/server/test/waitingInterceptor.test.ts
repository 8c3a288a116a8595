import type { MessageBatch } from "@effectmq/messaging/Interceptor"
import { expect, it } from "vitest"
import { waitingInterceptor } from "../src/embedded/waitingInterceptor.js"

const batchOf = (topic: string) => ({ protocol: "kafka", messages: [{ topic, headers: [] }] }) as unknown as MessageBatch

it("fails a message whose function never finishes", async () => {
  const decision = await waitingInterceptor(() => new Promise(() => {}), 1).decide(batchOf("a"))
  expect(() => decision(batchOf("a"))).toThrow("did not finish within 1 ms")
})

it("fails a message that the function has not seen", async () => {
  const interceptor = waitingInterceptor(() => {})
  const decision = await interceptor.decide(batchOf("a"))
  expect(() => decision(batchOf("b"))).toThrow("has not seen")
  expect(() => interceptor.intercept(batchOf("a"))).toThrow("cannot wait")
})

it("asks about the keys of an AMQP message in turn, until one is refused", async () => {
  const asked: Array<string> = []
  const messages = [..."abc"].flatMap((key) => batchOf(key).messages)
  await waitingInterceptor(async (message) => {
    await Promise.resolve(asked.push(message.topic))
    if (message.topic === "b") message.refuse("denied", "no")
  }).decide({ ...batchOf("a"), protocol: "amqp", messages })
  expect(asked).toEqual(["a", "b"])
})

it("decides about one client's messages in order, and fails a message whose function rejects", async () => {
  const slow = Promise.withResolvers<void>()
  const results: Record<string, () => Promise<void> | undefined> = {
    slow: () => slow.promise,
    quick: () => Promise.resolve(),
    plain: () => undefined,
    failing: () => Promise.reject(new Error("its own error"))
  }
  const interceptor = waitingInterceptor(({ topic }) => results[topic]())
  const order: Array<string> = []
  const decide = async (topic: string) => {
    const decision = await interceptor.decide({ ...batchOf(topic), protocol: "mqtt", clientId: "c" })
    order.push(topic)
    return decision
  }
  const decided = Promise.all(["slow", "quick", "plain"].map(decide))
  await new Promise(setImmediate)
  slow.resolve()
  await decided
  const failure = await decide("failing")
  expect(order).toEqual(["slow", "quick", "plain", "failing"])
  expect(() => failure(batchOf("failing"))).toThrow("its own error")
})
