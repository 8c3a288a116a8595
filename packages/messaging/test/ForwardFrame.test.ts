import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import * as fc from "fast-check"
import { expect, it } from "vitest"
import { parseChoices } from "../src/messages/SharedChoices.js"
import { ForwardFrameBuilder, readForwardFrame } from "../src/cluster/forwarding/ForwardFrame.js"
import { Message } from "../src/messages/Message.js"

const { constantFrom: oneOf } = fc

const messages = fc
  .record({
    topic: oneOf("a", "a/ü/😀", "x".repeat(300)),
    payload: fc.uint8Array({ maxLength: 200 }),
    qos: oneOf<0 | 1 | 2>(0, 1, 2),
    retain: fc.boolean(),
    properties: oneOf(undefined, undefined, { contentType: "text/plain" }),
    atMs: oneOf(1_800_000_000_000, 1_800_000_000_007, 5),
    expiresAtMs: oneOf(0, 0, 1_900_000_000_000),
    publisher: oneOf("", "one", "änder"),
    shared: oneOf(undefined, parseChoices('{"g/a":1}'), { "g/a": 2 }),
    sourceId: oneOf(undefined, undefined, sourceIdOf("one"), sourceIdOf("other"))
  })
  .map(({ atMs, expiresAtMs, payload, properties, publisher, qos, retain, shared, sourceId, topic }) =>
    Object.assign(
      new Message(
        topic,
        Buffer.from(payload),
        0,
        payload.length,
        qos,
        retain,
        properties,
        atMs,
        expiresAtMs,
        publisher,
        undefined
      ),
      { shared, sourceId: qos < 2 ? sourceId : undefined }
    )
  )

const fieldsOf = (message: Message, number: number) => {
  const { expiresAtMs, payload, properties, publishedAtMs, publisher, qos, retain, shared, sourceId, topic } = message
  return {
    expiresAtMs,
    number,
    payload: [...payload],
    properties,
    publishedAtMs,
    publisher,
    qos,
    retain,
    shared,
    sourceId,
    topic
  }
}

it("keeps all fields and numbers of its messages", async () => {
  const builder = new ForwardFrameBuilder()
  await fc.assert(
    fc.property(fc.array(messages, { minLength: 1, maxLength: 12 }), (given) => {
      for (const message of given) builder.append(message)
      const frame = builder.finish(3, 2 ** 40)
      const read: Array<unknown> = []
      readForwardFrame(frame, (message, number) => void read.push(fieldsOf(message, number)))
      const expected = given.map((message, index) => fieldsOf(message, 2 ** 40 + index))
      expect(read).toEqual(expected)
    })
  )
})
