import { Message, type QoS } from "@effectmq/messaging/messages/Message"
import { expect, it } from "vitest"
import { readProperties } from "../src/codec/ContentHeader.js"
import { mqttOriginHeader } from "../src/messages/PropertyHeaders.js"
import { fromTopicMessage } from "../src/routing/TopicMessage.js"

it("a message from the shared topics gets none of the properties of the message before it", () => {
  const first = { publisher: "a", atMs: 1, qos: 1 as QoS, expiresAtMs: 0, contentType: undefined as string | undefined }
  const changes = [{ publisher: "b" }, { atMs: 2 }, { qos: 0 as QoS }, { expiresAtMs: 5000 }, { contentType: "text/plain" }]
  const sent = changes.flatMap((change) => [first, { ...first, ...change }])
  const taken = sent.map(({ atMs, contentType, expiresAtMs, publisher, qos }, at) => {
    const properties = contentType === undefined ? undefined : { contentType }
    const message = new Message("a/b", Buffer.of(at), 0, 1, qos, false, properties, atMs, expiresAtMs, publisher, undefined)
    return fromTopicMessage(message, 0)
  })
  const received = taken.map(({ properties }) => {
    const { contentType, deliveryMode = 0, expiration = 0, headers } = readProperties(properties)
    const publisher = headers?.get(mqttOriginHeader.clientId)?.value
    const atMs = Number(headers?.get(mqttOriginHeader.receivedAtMs)?.value)
    return { publisher, atMs, qos: deliveryMode - 1, expiresAtMs: Number(expiration), contentType }
  })
  expect(received).toEqual(sent)
  expect(taken.map(({ body }) => body[0])).toEqual([...sent.keys()])
})
