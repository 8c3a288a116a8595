/**
 * Filters by example, and the codecs with round trips and arbitrary bytes.
 */
import { gzipSync } from "node:zlib"
import { packRecord } from "@effectmq/topics/LogRecord"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import * as fc from "fast-check"
import { describe, expect, it } from "vitest"
import { decodeCommand, MalformedCommand, signedText } from "../src/codec/Command.js"
import { DeliveryWriter } from "../src/codec/DeliveryWriter.js"
import { allFromGrpc, fromGrpc } from "../src/codec/GrpcMessage.js"
import { formatProperties, parseProperties } from "../src/codec/Properties.js"
import { codecOf } from "../src/codec/Protobuf.js"
import { decodeBatch, locatorId, locatorOf, parseLocator } from "../src/codec/WireMessage.js"
import { fromRecord, identified, toRecord } from "../src/core/Message.js"
import { Refusal, sendRefusalOf } from "../src/core/Refusal.js"
import { compileSql } from "../src/core/Sql92.js"

const properties = new Map(Object.entries({ n: "5", s: "it's", yes: "true" }))

describe("SQL92", () => {
  it.each([
    ["n = 5.0 and n <> 6 AND n >= -1e1 AND n < 6L", true],
    ["n = '5.0'", false],
    ["s = 'it''s' AND yes = TRUE", true],
    ["n BETWEEN 1 AND 5 AND n NOT BETWEEN 6 AND 7", true],
    ["s IN ('a', 'it''s') AND s NOT IN ('b')", true],
    ["s CONTAINS 't' AND s STARTSWITH 'it' AND s NOT ENDSWITH 'x'", true],
    ["gone IS NULL AND n IS NOT NULL", true],
    ["NOT gone = 1", false],
    ["gone NOT IN ('a')", false],
    ["gone = 1 OR n = 5", true],
    ["n = 5 OR n = 1 AND n = 2", true],
    ["(n = 5 OR n = 1) AND n = 2", false],
    ["s > 1", false]
  ])("%s is %s", (text, matches) => expect(compileSql(text)(properties)).toBe(matches))

  it.each(["BETWEEN 1 AND 2", "IN (1, 2)"])("evaluates the operand of a nested %s once", (predicate) => {
    let reads = 0
    const counted = Object.assign(new Map<string, string>(), { get: () => void reads++ })
    expect(compileSql(`${"(".repeat(12)}gone${` ${predicate})`.repeat(12)}`)(counted)).toBe(false)
    expect(reads).toBe(1)
  })

  it.each(["", "n =", "n = 'open", "n IN ()", "n NOT = ", "n 5", "and = 1", `${"(".repeat(5000)}n`])("refuses %.20s", (text) =>
    expect(() => compileSql(text)).toThrow(Refusal)
  )
})

describe("codecs", () => {
  it("read a binary header", () => {
    const header = "0069" + "09" + "013d" + "00000007" + "00000002" + "00000000" + "0000000c" + "0005746f706963" + "0000000161"
    const command = decodeCommand(Buffer.from(`01000021${header}ff`, "hex"))
    expect(command).toMatchObject({ code: 105, opaque: 7, flag: 2, fields: { topic: "a" }, body: Buffer.from([255]) })
    expect(signedText({ b: "2", Signature: "x", AccessKey: "k", a: 1 })).toBe("k12")
  })

  it("keep a message through its record, whatever its properties are called", async () => {
    const name = fc.oneof(fc.string({ minLength: 1 }), fc.constantFrom("KEYS", "UNIQ_KEY", "message-id", "emq-retries", "user.a"))
    await fc.assert(
      fc.property(fc.array(fc.tuple(name, fc.string())), fc.integer(), fc.nat(), (pairs, flag, retries) => {
        const message = { body: Buffer.from("x"), properties: new Map(pairs), flag, bornMs: 1, retries }
        expect(fromRecord(toRecord(message, 2))).toEqual(message)
        expect(parseProperties(formatProperties(message.properties, 32_767))).toEqual(message.properties)
      })
    )
  })

  it("deliver any record as the message that it is read as", async () => {
    const special = [
      "KEYS",
      "UNIQ_KEY",
      "message-id",
      "emq-born",
      "emq-flag",
      "emq-retries",
      "emq-qos",
      "user.UNIQ_KEY",
      "expiry"
    ]
    const odd = fc.constantFrom("-3", "1e3", "1700000000000", "9".repeat(17), "a\u0002b", "ü", "x".repeat(20_000))
    const header = fc.record({
      name: fc.oneof(fc.string({ minLength: 1 }), fc.constantFrom(...special, "a\u0001")),
      value: fc.option(fc.oneof(fc.string(), odd), { nil: undefined })
    })
    // The id comes under one of its three names.
    const headers = fc.uniqueArray(header, {
      selector: ({ name }) => name.replace(/user\.|message-id/, (it) => (it === "user." ? "" : "UNIQ_KEY"))
    })
    const key = fc.option(fc.constantFrom("", "k"), { nil: undefined })
    await fc.assert(
      fc.property(headers, key, fc.constantFrom("t", "t".repeat(200)), (headers, key, topic) => {
        const record = {
          timestampMs: 2 ** 40,
          key: key === undefined ? key : Buffer.from(key),
          value: Buffer.from("body"),
          headers
        }
        const cursor = new RecordCursor(packRecord(record))
        cursor.next()
        const writer = new DeliveryWriter({ topic, topicId: 9, partition: 3, storeHost: Buffer.alloc(8) })
        writer.write(cursor, locatorOf(false, 3, 0))
        const bytes = writer.finish()
        const given = fromRecord(record)
        const writable = parseProperties(formatProperties(given.properties, Number.POSITIVE_INFINITY))
        const message = identified({ ...given, properties: writable }, 9, 3, 0)
        const region = "MSG_REGION\u0001DefaultRegion\u0002"
        const withRegion = (text: string) => parseProperties(Buffer.byteLength(text + region) > 32_767 ? text : text + region)
        const propertiesAt = 92 + (topic.length > 127 ? 2 : 1) + topic.length
        expect([bytes.readInt32BE(0), bytes.readInt16BE(propertiesAt)]).toEqual([bytes.length, bytes.length - propertiesAt - 2])
        expect({
          body: bytes.subarray(88, 88 + bytes.readInt32BE(84)),
          properties: parseProperties(bytes.toString("utf8", propertiesAt + 2)),
          flag: bytes.readInt32BE(16),
          bornMs: Number(bytes.readBigInt64BE(40)),
          retries: bytes.readInt32BE(72)
        }).toEqual({ ...message, properties: withRegion(formatProperties(message.properties, 32_767)) })
      }),
      { numRuns: 300 }
    )
  })

  it.each([
    ["192.0.2.7:4660", 0, "c000020700001234"],
    ["2001:db8::7:4660", 0x10, "20010db800000000000000000000000700001234"],
    ["nonsense", 0, "0000000000000000"]
  ])("have the born host %s", (bornHost, systemFlag, hex) => {
    const message = { body: Buffer.from("body"), properties: new Map(), flag: 0, bornMs: 1, retries: 0, bornHost }
    const cursor = new RecordCursor(packRecord(toRecord(message, 5)))
    cursor.next()
    const writer = new DeliveryWriter({ topic: "t", topicId: 9, partition: 3, storeHost: Buffer.alloc(8) })
    writer.write(cursor, locatorOf(false, 3, 0))
    const bytes = writer.finish()
    const end = 48 + hex.length / 2
    expect([bytes.readInt32BE(0), bytes.readInt32BE(36), bytes.toString("hex", 48, end)]).toEqual([bytes.length, systemFlag, hex])
    expect([bytes.readBigInt64BE(end), bytes.toString("utf8", end + 32, end + 36)]).toEqual([5n, "body"])
  })

  it("leave out the longest properties where there is no room", () =>
    expect(formatProperties(new Map(Object.entries({ long: "ü".repeat(20), a: "b" })), 30)).toBe("a\u0001b\u0002"))

  it("find a message again by its locator", () =>
    fc.assert(
      fc.property(fc.boolean(), fc.nat(65_535), fc.integer({ min: 0, max: 2 ** 45 - 1 }), (isRetry, partition, offset) => {
        const id = locatorId(Buffer.alloc(8), locatorOf(isRetry, partition, offset))
        expect(parseLocator(String(BigInt(`0x${id}`)))).toEqual({ isRetry, partition, offset })
        const tagged = locatorId(Buffer.alloc(8), locatorOf(isRetry, partition, offset, 1023))
        const topicTag = offset < 2 ** 35 ? 1023 : undefined
        expect(parseLocator(String(BigInt(`0x${tagged}`)))).toEqual({ isRetry, partition, offset, topicTag })
      })
    ))

  const send = codecOf("SendMessage")
  it("refuse a batch before it has grown in memory", () => {
    const packed = { userProperties: [], systemProperties: { keys: [], messageId: "a", bodyEncoding: 2 } }
    const large = { ...packed, body: gzipSync(Buffer.alloc(3 * 1024 * 1024)) }
    expect(() => allFromGrpc([large, large, { ...packed, body: Buffer.from("never unpacked") }])).toThrow("at most 4194304 bytes")
    expect(send.decode(Buffer.alloc(2000, Buffer.from([10, 0]))).messages).toHaveLength(1000)
    expect(() => send.decode(Buffer.alloc(600_000, Buffer.from([10, 0])))).toThrow("too many fields")
    expect(() => decodeBatch(Buffer.alloc(22 * 10_000 + 1), 0)).toThrow("at most 10000 messages")
    expect(() => decodeBatch(Buffer.alloc(22 + 0x8000).fill(0x80, 20, 21), 0)).toThrow("properties")
  })

  it.each<[string, (bytes: Buffer) => unknown]>([
    ["a command", (bytes) => decodeCommand(Buffer.concat([Buffer.from([bytes.length & 1, 0, 0, bytes.length]), bytes]))],
    ["a batch", (bytes) => decodeBatch(bytes, 0)],
    ["a gRPC request", (bytes) => send.decode(bytes).messages?.map(fromGrpc)],
    [
      "a filter",
      (bytes) => compileSql(Array.from(bytes, (byte) => "n ( ) NOT IN , 'a' 1 = AND IS NULL".split(" ")[byte % 12]).join(" "))
    ]
  ])("read or refuse any bytes as %s", (_, read) =>
    fc.assert(
      fc.property(fc.array(fc.oneof(fc.constantFrom(0, 0, 1, 10), fc.nat(255)), { maxLength: 80, size: "max" }), (bytes) => {
        try {
          read(Buffer.from(bytes))
        } catch (error) {
          expect(error instanceof Refusal || error instanceof MalformedCommand, String(error)).toBe(true)
        }
      }),
      { numRuns: 500 }
    )
  )
})

it("a send whose outcome is unknown has other codes than one that is not stored", () => {
  expect([true, false].map((isOutcomeUnknown) => sendRefusalOf({ message: "no quorum", isOutcomeUnknown }).codes)).toEqual([
    { remoting: 1, grpc: 50402 },
    { remoting: 14, grpc: 50001 }
  ])
})
