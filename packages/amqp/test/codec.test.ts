/** The codec beside the official descriptor, round trips, and its fast paths beside the general ones. */
import { readFileSync } from "node:fs"
import { BytesError } from "@effectmq/bytes/BytesError"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import * as fc from "fast-check"
import { describe, expect, it } from "vitest"
import { readProperties, ScannedHeader, writeProperties } from "../src/codec/ContentHeader.js"
import { DeliverWriter } from "../src/amqp091/codec/DeliverWriter.js"
import { type Field, type FieldTable, readTable, sameField, sameTable, writeTable } from "../src/codec/FieldTable.js"
import { beginFrame, endFrame, type FrameSink, FrameSplitter } from "../src/amqp091/codec/Frames.js"
import { readMethod, UnknownMethod, writeMethod } from "../src/amqp091/codec/MethodCodec.js"
import { type MethodName, methods } from "../src/codec/Methods.js"
import { PublishReader } from "../src/amqp091/codec/PublishReader.js"

interface Descriptor {
  readonly domains: ReadonlyArray<readonly [string, string]>
  readonly classes: ReadonlyArray<{
    readonly id: number
    readonly name: string
    readonly methods: ReadonlyArray<{
      readonly id: number
      readonly name: string
      readonly arguments: ReadonlyArray<{ readonly name: string; readonly type?: string; readonly domain?: string }>
    }>
  }>
}

const descriptor = JSON.parse(readFileSync(new URL("./amqp-rabbitmq-0.9.1.json", import.meta.url), "utf8")) as Descriptor
const camel = (name: string) => name.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase())

const shortText = fc.string({ unit: "grapheme", maxLength: 40 })
const integer = (type: "b" | "B" | "s" | "u" | "I" | "i" | "l" | "L", min: number, max: number) =>
  fc.record({ type: fc.constant(type), value: fc.integer({ min, max }) })
const anyField = fc.letrec<{ field: Field; table: FieldTable }>((tie) => ({
  field: fc.oneof(
    { depthSize: "small" },
    fc.record({ type: fc.constant("S" as const), value: shortText }),
    fc.record({ type: fc.constant("x" as const), value: fc.uint8Array({ maxLength: 20 }).map((bytes) => Buffer.from(bytes)) }),
    fc.record({ type: fc.constant("t" as const), value: fc.boolean() }),
    fc.constant<Field>({ type: "V", value: undefined }),
    integer("b", -128, 127),
    integer("B", 0, 255),
    integer("s", -32768, 32767),
    integer("u", 0, 65535),
    integer("I", -(2 ** 31), 2 ** 31 - 1),
    integer("i", 0, 2 ** 32 - 1),
    integer("l", Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
    fc.record({ type: fc.constantFrom("l" as const, "L" as const), value: fc.bigInt(2n ** 60n, 2n ** 63n - 1n) }),
    fc.record({ type: fc.constant("T" as const), value: fc.nat() }),
    fc.record({ type: fc.constant("f" as const), value: fc.float({ noNaN: true }) }),
    fc.record({ type: fc.constant("d" as const), value: fc.double({ noNaN: true }) }),
    fc.record({ type: fc.constant("D" as const), value: fc.record({ scale: fc.nat(9), unscaled: fc.integer() }) }),
    fc.record({ type: fc.constant("F" as const), value: tie("table") }),
    fc.record({ type: fc.constant("A" as const), value: fc.array(tie("field"), { maxLength: 4 }) })
  ) as fc.Arbitrary<Field>,
  table: fc.array(fc.tuple(shortText, tie("field")), { maxLength: 5 }).map((entries) => new Map(entries))
}))

const written = (write: (writer: ByteWriter) => void): Buffer => {
  const writer = new ByteWriter()
  write(writer)
  return writer.copy()
}

const valueOf = (type: string): fc.Arbitrary<unknown> => {
  switch (type) {
    case "bit":
      return fc.boolean()
    case "octet":
      return fc.nat(255)
    case "short":
      return fc.nat(65535)
    case "long":
      return fc.nat(2 ** 32 - 1)
    case "longlong":
      return fc.nat(Number.MAX_SAFE_INTEGER)
    case "shortstr":
      return shortText
    case "longstr":
      return fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes))
    default:
      return anyField.table
  }
}

describe("methods", () => {
  it("are those of the official descriptor", () => {
    const domains = new Map(descriptor.domains)
    const expected = descriptor.classes.flatMap(({ id: classId, methods, name: className }) =>
      methods.map(({ arguments: fields, id, name }) => [
        `${className}.${name}`,
        {
          classId,
          methodId: id,
          fields: fields.map((field) => [camel(field.name), field.type ?? domains.get(field.domain ?? "")])
        }
      ])
    )
    const ours = Object.entries(methods).map(([name, { classId, fields, methodId }]) => [
      name,
      { classId, methodId, fields: Object.entries(fields) }
    ])
    expect(Object.fromEntries(ours)).toEqual(Object.fromEntries(expected))
  })

  it.each(Object.keys(methods) as Array<MethodName>)("%s is read as it was written", async (name) => {
    const fields = Object.fromEntries(Object.entries(methods[name].fields).map(([field, type]) => [field, valueOf(type)]))
    await fc.assert(
      fc.property(fc.record(fields), (values) => {
        const bytes = written((writer) => writeMethod(writer, name, values as never))
        const method = readMethod(new ByteReader(bytes))
        expect(method.name).toBe(name)
        expect(written((writer) => writeMethod(writer, name, method as never)).equals(bytes)).toBe(true)
        expect(method).toEqual({ name, ...values })
      }),
      { numRuns: 20 }
    )
  })

  it("end in an error of ours, whatever the bytes", async () => {
    await fc.assert(
      fc.property(fc.constantFrom(...Object.values(methods)), fc.uint8Array({ maxLength: 60 }), ({ classId, methodId }, rest) => {
        try {
          readMethod(new ByteReader(Buffer.from([0, classId, 0, methodId, ...rest])))
        } catch (error) {
          expect(error instanceof BytesError || error instanceof UnknownMethod).toBe(true)
        }
      }),
      { numRuns: 500 }
    )
  })
})

describe("field tables", () => {
  it("have golden bytes for every type", () => {
    const fields: FieldTable = new Map<string, Field>([
      ["S", { type: "S", value: "é" }],
      ["x", { type: "x", value: Buffer.from([0, 255]) }],
      ["t", { type: "t", value: true }],
      ["V", { type: "V", value: undefined }],
      ["b", { type: "b", value: -2 }],
      ["B", { type: "B", value: 254 }],
      ["s", { type: "s", value: -2 }],
      ["u", { type: "u", value: 65534 }],
      ["I", { type: "I", value: -2 }],
      ["i", { type: "i", value: 4294967294 }],
      ["l", { type: "l", value: -2 }],
      ["L", { type: "L", value: 2 }],
      ["T", { type: "T", value: 3 }],
      ["f", { type: "f", value: 0.5 }],
      ["d", { type: "d", value: 0.5 }],
      ["D", { type: "D", value: { scale: 2, unscaled: -5 } }],
      ["F", { type: "F", value: new Map([["a", { type: "t", value: false }]]) }],
      ["A", { type: "A", value: [{ type: "b", value: 1 }] }]
    ])
    expect(written((writer) => writeTable(writer, fields)).toString("hex")).toBe(
      "0000008801535300000002c3a90178780000000200ff01747401015656016262fe014242fe017373fffe017575fffe014949fffffffe" +
        "016969fffffffe016c6cfffffffffffffffe014c4c000000000000000201545400000000000000030166663f0000000164643fe0000000000000" +
        "01444402fffffffb0146460000000401617400014141000000026201"
    )
  })

  it("are read as they were written, and are equal to themselves", async () => {
    await fc.assert(
      fc.property(anyField.table, (table) => {
        const read = readTable(new ByteReader(written((writer) => writeTable(writer, table))))
        expect(read).toEqual(table)
        expect(sameTable(read, table)).toBe(true)
      }),
      { numRuns: 200 }
    )
  })

  it("compare integers by value, and never with text", () => {
    expect(sameField({ type: "b", value: 10 }, { type: "l", value: 10 })).toBe(true)
    expect(sameField({ type: "I", value: 10 }, { type: "S", value: "10" })).toBe(false)
  })
})

const anyProperties = fc.record(
  {
    contentType: shortText,
    contentEncoding: shortText,
    headers: anyField.table,
    deliveryMode: fc.constantFrom(1, 2),
    priority: fc.nat(255),
    correlationId: shortText,
    replyTo: shortText,
    expiration: shortText,
    messageId: shortText,
    timestamp: fc.nat(),
    type: shortText,
    userId: shortText,
    appId: shortText,
    clusterId: shortText
  },
  { requiredKeys: [] }
)

describe("content headers", () => {
  it("take the replacement character itself for text", () => {
    expect(readProperties(writeProperties({ contentType: "\ufffd" }))).toEqual({ contentType: "\ufffd" })
  })

  it("are refused as bad bytes if they end before the properties that their flags announce", () => {
    for (let flags = 0x0400; flags <= 0xffff; flags += 0x0400) {
      expect(() => new ScannedHeader().scan(Buffer.of(flags >> 8, 0), 0, 2), `flags ${flags}`).toThrow(BytesError)
    }
  })

  it("are read as they were written, and scanned as they are read", async () => {
    const scanned = new ScannedHeader()
    await fc.assert(
      fc.property(anyProperties, (properties) => {
        const bytes = writeProperties(properties)
        expect(readProperties(bytes)).toEqual(properties)
        scanned.scan(Buffer.concat([Buffer.alloc(3), bytes]), 3, 3 + bytes.length)
        expect([
          scanned.persistent,
          scanned.priority,
          scanned.expiration,
          scanned.userId,
          scanned.replyTo,
          scanned.hasHeaders
        ]).toEqual([
          properties.deliveryMode === 2,
          properties.priority ?? -1,
          properties.expiration,
          properties.userId,
          properties.replyTo,
          properties.headers !== undefined
        ])
      }),
      { numRuns: 300 }
    )
  })
})

describe("the fast paths", () => {
  it("of basic.publish and basic.deliver are the general ones", async () => {
    const publish = fc.record({
      ticket: fc.nat(9),
      exchange: shortText,
      routingKey: shortText,
      mandatory: fc.boolean(),
      immediate: fc.boolean()
    })
    const reader = new PublishReader()
    const deliver = new DeliverWriter(258, "tag")
    await fc.assert(
      fc.property(publish, fc.nat(Number.MAX_SAFE_INTEGER), fc.boolean(), (fields, deliveryTag, redelivered) => {
        const { exchange, immediate, mandatory, routingKey } = fields
        const bytes = written((writer) => writeMethod(writer, "basic.publish", fields))
        for (let time = 0; time < 2; time++) {
          expect(reader.read(bytes, 0, bytes.length)).toEqual({ exchange, routingKey, mandatory, immediate })
        }
        const output = { buffer: Buffer.alloc(1000), length: 5, reserve: () => {} }
        for (let time = 0; time < 2; time++) deliver.write(output, exchange, routingKey, deliveryTag, redelivered)
        const frame = written((writer) => {
          const at = beginFrame(writer, 1, 258)
          writeMethod(writer, "basic.deliver", { consumerTag: "tag", deliveryTag, redelivered, exchange, routingKey })
          endFrame(writer, at)
        })
        expect(output.buffer.subarray(5, output.length).equals(Buffer.concat([frame, frame]))).toBe(true)
      }),
      { numRuns: 200 }
    )
  })

  it("notices a publish that differs from the last one in a single byte", () => {
    const reader = new PublishReader()
    const expectRead = (exchange: string, routingKey: string, mandatory = false) => {
      const fields = { exchange, routingKey, mandatory, immediate: false }
      const payload = written((writer) => writeMethod(writer, "basic.publish", { ticket: 0, ...fields }))
      const chunk = Buffer.concat([Buffer.alloc(3), payload])
      expect(reader.read(chunk, 3, chunk.length)).toEqual(fields)
    }
    for (let length = 0; length < 12; length++) {
      const same = "a".repeat(length)
      for (let at = 0; at < length; at++) {
        const other = `${same.slice(0, at)}b${same.slice(at + 1)}`
        for (const name of [same, other]) expectRead(name, "")
        for (const name of [same, other]) expectRead("", name)
      }
      for (const mandatory of [false, true]) expectRead("", same, mandatory)
    }
  })
})

describe("frames", () => {
  it("are found however the bytes are cut", async () => {
    const frames = fc.array(fc.tuple(fc.nat(9), fc.nat(65535), fc.uint8Array({ maxLength: 50 })), { maxLength: 10 })
    await fc.assert(
      fc.property(frames, fc.array(fc.nat(60)), (given, cuts) => {
        const bytes = written((writer) => {
          for (const [type, channel, payload] of given) {
            const at = beginFrame(writer, type, channel)
            writer.bytes(payload)
            endFrame(writer, at)
          }
        })
        const found: Array<readonly [number, number, Uint8Array]> = []
        const sink: FrameSink = {
          frame: (type, channel, chunk, start, end) => {
            found.push([type, channel, new Uint8Array(chunk.subarray(start, end))])
            return found.length % 3 === 0 ? -1 : end + 1
          }
        }
        const splitter = new FrameSplitter(sink, 4096)
        let at = 0
        for (const cut of [...cuts, bytes.length]) {
          splitter.feed(bytes.subarray(at, at + cut))
          at = Math.min(bytes.length, at + cut)
          splitter.resume()
        }
        for (let time = 0; time < given.length; time++) splitter.resume()
        expect(found).toEqual(given.map(([type, channel, payload]) => [type, channel, payload]))
      }),
      { numRuns: 300 }
    )
  })
})
