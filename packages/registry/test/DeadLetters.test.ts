import type { MessageSource } from "@effectmq/messaging/Interceptor"
import { Message } from "@effectmq/messaging/messages/Message"
import { TopicDraft } from "@effectmq/messaging/pipeline/TopicDraft"
import type { SchemaBinding } from "@effectmq/schemas/metadata/Registry"
import { expect, it } from "vitest"
import { DeadLetters } from "../src/bindings/DeadLetters.js"

it("a dead letter has the same source id in every attempt, and another for each message and destination", async () => {
  const sourceIds: Array<string | undefined> = []
  const letters = new DeadLetters()
  letters.publisher = {
    exchanges: undefined,
    isStarted: true,
    publish: (_, __, { sourceId }, done) => {
      sourceIds.push(sourceId)
      done(undefined)
    }
  }
  const binding = { target: "mqtt", name: "#", subject: "s", deadLetterTopic: "invalid" } as unknown as SchemaBinding
  const divert = (origin: string | undefined, destination = "a") => {
    const message = new Message("a", Buffer.from("x"), 0, 1, 2, false, undefined, 0, 0, "p", origin)
    const source = { tenant: "default", protocol: "mqtt", clientId: "p", destination } as MessageSource
    return letters.prepare(source, new TopicDraft(message, undefined as never), binding, "no match")()
  }
  await Promise.all([divert("q:1"), divert("q:1"), divert("q:2"), divert("q:1", "b"), divert(undefined)])
  expect(sourceIds.map((sourceId) => sourceId && sourceIds.indexOf(sourceId))).toEqual([0, 0, 2, 3, undefined])
})
