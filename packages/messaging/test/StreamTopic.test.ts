/** The MQTT topic of records in bound topics, and what is stored of how far they were given out. */
import { readFileSync } from "node:fs"
import { streamTopicOf } from "@effectmq/messaging/topics/core/StreamTopic"
import { decodeStreamPosition, encodeStreamPosition } from "../src/bound/StreamPositions.js"
import { streamMessage } from "../src/bound/StreamRecord.js"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { describe, expect, it } from "vitest"

describe("a record of a bound topic", () => {
  it.each([
    ["sensors/#", "sensors/a/b", "sensors/a/b"],
    ["sensors/#", "a/b", "sensors/a/b"],
    ["sensors/#", "sensors", "sensors"],
    ["sensors/#", undefined, "sensors"],
    ["sensors/#", "a/+", "sensors"],
    ["sensors/+/t", "x", "sensors/x"],
    ["sensors/+/t", "sensors/x/t", "sensors/x/t"],
    ["a/b", "a/b", "a/b"],
    ["a/b", "c", "a/b/c"],
    ["#", "x/y", "x/y"],
    ["#", undefined, "stored"],
    ["#", "$SYS/broker", "stored"],
    ["+/t", "x", "x"]
  ])("of a topic bound to %s with the key %s is for %s", (filter, key, topic) => {
    expect(streamTopicOf(filter, "stored", key)).toBe(topic)
  })

  it("brings what its headers say, save what MQTT cannot carry and what only the broker may say", () => {
    const builder = new RecordBatchBuilder()
    builder.append(5, "k", Buffer.from("v"), [
      { name: "content-type", value: "text/plain" },
      { name: "correlation-id", value: Buffer.from([0, 255]) },
      { name: "reply-to", value: "answers/#" },
      { name: "expiry", value: "soon" },
      { name: "emq-publisher", value: "somebody else" },
      { name: "emq-qos", value: "2" },
      { name: "trace", value: Buffer.from([0, 1]) },
      { name: "long", value: "x".repeat(70_000) },
      { name: "site", value: "north" }
    ])
    const cursor = new RecordCursor(builder.finish())
    cursor.next()
    const message = streamMessage(cursor, "t", 9)
    expect(message).toMatchObject({
      topic: "t",
      qos: 1,
      retain: false,
      publishedAtMs: 9,
      expiresAtMs: 0,
      publisher: "",
      origin: undefined
    })
    expect(message.payload.toString()).toBe("v")
    expect(message.properties).toEqual({
      contentType: "text/plain",
      correlationData: Buffer.from([0, 255]),
      // MQTT has no binary user property; other protocols get the headers as they came.
      userProperties: [
        ["trace", "AAE="],
        ["site", "north"]
      ],
      originalHeaders: expect.arrayContaining([{ name: "trace", value: new Uint8Array([0, 1]) }])
    })
  })
})

describe("a position", () => {
  const golden = readFileSync(new URL("../../../schemas/golden/stream-position-1.bin", import.meta.url))

  it("is stored as it always was", () => {
    expect(encodeStreamPosition(1_234_567_890_123)).toEqual(golden)
    expect(decodeStreamPosition(golden)).toBe(1_234_567_890_123)
  })
})
