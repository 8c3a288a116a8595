/**
 * Stored formats: the bytes of schemas/golden are those of every build that ever wrote them.
 */
import { readFileSync } from "node:fs"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { describe, expect, it } from "vitest"
import { MessageReader, MessageWriter } from "@effectmq/queues/storage/MessageRecord"
import { idOf, messageOf } from "./QueueWorld.js"

const golden = (name: string): Buffer => readFileSync(new URL(`../../../schemas/golden/amqp-${name}.bin`, import.meta.url))

describe("what queues store", () => {
  it("is a record of a message that reads back as it was published", () => {
    const builder = new RecordBatchBuilder()
    const writer = new MessageWriter()
    const messages = [messageOf(1, { priority: 3, expirationMs: 60_000, routingKey: "a.b" }), messageOf(2, { persistent: false })]
    for (const message of messages) writer.append(builder, message, 1_700_000_000_000)
    const batch = builder.finish()
    expect(batch).toEqual(golden("message-1"))
    const cursor = new RecordCursor(golden("message-1"))
    const reader = new MessageReader()
    for (const message of messages) {
      cursor.next()
      const read = reader.read(cursor)
      expect(idOf(read)).toBe(idOf(message))
      expect(read.properties).toEqual(message.properties)
      const { exchange, expirationMs, persistent, priority, routingKey } = message
      expect(read).toMatchObject({ exchange, expirationMs, persistent, priority, routingKey, publishedAtMs: 1_700_000_000_000 })
    }
  })
})
