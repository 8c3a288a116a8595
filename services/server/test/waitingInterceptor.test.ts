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
