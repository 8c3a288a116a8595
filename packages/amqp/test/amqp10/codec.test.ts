/** The codec of AMQP 1.0: its table beside the descriptors, golden bytes, round trips, and bytes changed at random. */
import { execFileSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { fileURLToPath } from "node:url"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { encodeHeaders } from "@effectmq/schemas/record/RecordHeaders"
import * as fc from "fast-check"
import { describe, expect, it } from "vitest"
import { AmqpMessage, framedMessage } from "../../src/messages/AmqpMessage.js"
import { readProperties } from "../../src/codec/ContentHeader.js"
import { composite, compositeOf } from "../../src/codec/amqp10/Composite.js"
import { readDescriptor } from "../../src/codec/amqp10/FieldCursor.js"
import { amqpHeader, encodeFrame, FrameSplitter } from "../../src/codec/amqp10/Frames.js"
import { noSections, readSections, ScannedMessage, withJoinAnnotation } from "../../src/codec/amqp10/Sections.js"
import {
  DispositionFields,
  putTransferHead,
  TransferFields,
  transferHeadBytes,
  writeAccepted
} from "../../src/codec/amqp10/Transfer.js"
import { binary, described, integer, list, map, nil, pairsOf, string, symbol, type Value } from "../../src/codec/amqp10/Value.js"
import { checkValue, readValue, skipValue } from "../../src/codec/amqp10/ValueReader.js"
import { writeValue } from "../../src/codec/amqp10/ValueWriter.js"
import { sqlFilter } from "../../src/amqp10/filter/SqlFilter.js"
import { DeliveryEncoder } from "../../src/messages/amqp10/DeliveryEncoder.js"
import { as091, changedLike, withHeaders } from "../../src/messages/Formats.js"
import { streamMessageAt, streamWriter } from "../../src/queue/StreamMessage.js"

const hex = (text: string) => Buffer.from(text.replaceAll(" ", ""), "hex")
const encoded = (...values: ReadonlyArray<Value>): Buffer => {
  const writer = new ByteWriter()
  for (const value of values) writeValue(writer, value)
  return writer.copy()
}
const decoded = (bytes: Buffer, start = 0) => readValue(new ByteReader(bytes, start))

/** undefined: refused as it should be. */
const attempt = <A>(act: () => A): A | undefined => {
  try {
    return act()
  } catch (error) {
    if (error instanceof BytesError) return undefined
    throw error
  }
}

const of = (type: string, value: fc.Arbitrary<unknown>) =>
  fc.record({ type: fc.constant(type), value }, { noNullPrototype: true }) as fc.Arbitrary<Value>
const bytes = (minLength: number, maxLength = minLength) => fc.uint8Array({ minLength, maxLength }).map((one) => Buffer.from(one))
const text = fc.oneof(fc.string({ unit: "grapheme" }), fc.string({ minLength: 250, maxLength: 260 }))
const scalars = [
  fc.constant(nil),
  of("boolean", fc.boolean()),
  ...(["byte", "short", "int"] as const).flatMap((type, at) => [
    of(type, fc.integer({ min: -(2 ** (8 * 2 ** at - 1)), max: 2 ** (8 * 2 ** at - 1) - 1 })),
    of(`u${type}`, fc.integer({ min: 0, max: 2 ** (8 * 2 ** at) - 1 }))
  ]),
  of("long", fc.oneof(fc.maxSafeInteger(), fc.bigInt(-(2n ** 63n), -(2n ** 60n)))),
  of("ulong", fc.oneof(fc.maxSafeNat(), fc.bigInt(2n ** 60n, 2n ** 64n - 1n))),
  of("timestamp", fc.maxSafeInteger()),
  of("char", fc.nat(0x10ffff)),
  of("float", fc.float()),
  of("double", fc.double()),
  of("uuid", bytes(16)),
  of("decimal32", bytes(4)),
  of("decimal64", bytes(8)),
  of("decimal128", bytes(16)),
  of("binary", bytes(0, 300)),
  of("string", text),
  of("symbol", text)
]
const { value: anyValue } = fc.letrec<{ value: Value }>((tie) => {
  const lists = of("list", fc.array(tie("value"), { maxLength: 4 }))
  return {
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(...scalars),
      lists,
      of("map", fc.array(fc.tuple(tie("value"), tie("value")), { maxLength: 3 })),
      fc.oneof(...[...scalars, lists.map((one) => described(7, one))].map((one) => of("array", fc.array(one, { maxLength: 3 })))),
      tie("value").map((one) => described(300, one))
    )
  }
})

const changed = (given: fc.Arbitrary<Buffer>) =>
  fc.tuple(given, fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 })).map(([original, changes]) => {
    const copy = Buffer.from(original)
    for (const [at, byte] of changes) copy[at % copy.length] = byte
    return copy
  })

it("the table is what the official descriptors generate", () => {
  const generated = execFileSync(process.execPath, [fileURLToPath(new URL("generate.mjs", import.meta.url))], {
    encoding: "utf8"
  })
  expect(readFileSync(new URL("../../src/codec/amqp10/generated/Composites.ts", import.meta.url), "utf8")).toBe(generated)
})

describe("values", () => {
  it.each<[string, Value]>([
    ["43", integer("uint", 0)],
    ["52 ff", integer("uint", 255)],
    ["70 00000100", integer("uint", 256)],
    ["55 80", integer("long", -128)],
    ["80 ffffffffffffffff", integer("ulong", 2n ** 64n - 1n)],
    ["83 00000131 67adb8a1", integer("timestamp", 1_311_704_463_521)],
    ["a1 03 e282ac", string("€")],
    ["45", list([])],
    ["c1 05 02 a30161 40", map(pairsOf(symbol, { a: nil }))],
    ["e0 0c 02 b3 0000000161 0000000162", { type: "array", value: [symbol("a"), symbol("b")] }],
    ["00 5375 a0 01 ff", described(0x75, binary(hex("ff")))]
  ])("%s", (golden, value) => {
    expect(encoded(value)).toEqual(hex(golden))
    expect(decoded(hex(golden))).toEqual(value)
  })

  it("come back as they were written", () =>
    fc.assert(
      fc.property(anyValue, (value) => {
        const all = encoded(value)
        expect(decoded(all)).toEqual(value)
        const reader = new ByteReader(all)
        skipValue(reader)
        expect(reader.remaining).toBe(0)
      })
    ))

  it("that are damaged are refused by the check exactly where reading refuses them", () =>
    fc.assert(
      fc.property(changed(anyValue.map((value) => encoded(value))), (all) => {
        const endOf = (act: (reader: ByteReader) => unknown, reader = new ByteReader(all)) =>
          attempt(() => {
            act(reader)
            return reader.position
          })
        expect(endOf(checkValue)).toBe(endOf(readValue))
      }),
      { numRuns: 500 }
    ))
})

describe("frames", () => {
  it("have golden bytes, defaults, and descriptors by name", () => {
    const frame = hex("00000015 02000003 005316 c008 03 5201 41 00531d45")
    expect(encodeFrame(0, 3, composite("detach", { handle: 1, closed: true, error: composite("error", {}) }))).toEqual(frame)
    const byName = Buffer.concat([hex("00"), encoded(symbol("amqp:open:list"), list([string("c")]))])
    expect(compositeOf(decoded(byName))).toMatchObject({
      kind: "open",
      containerId: "c",
      maxFrameSize: 0xffffffff,
      channelMax: 65_535
    })
  })

  it("of transfers and dispositions are the same by the fast and the general way", () =>
    fc.assert(
      fc.property(fc.nat(0xffffffff), fc.nat(0xffffffff), fc.boolean(), fc.boolean(), (handle, id, settled, more) => {
        const output = { buffer: Buffer.alloc(64), length: 0, reserve: () => {} }
        const fields = { handle, deliveryId: id, messageFormat: 0, settled, more }
        const behind = (value: Value, reader = new ByteReader(encoded(value))) => readDescriptor(reader) && reader
        putTransferHead(output.buffer, 0, 1, handle, id, settled, more, 0)
        expect(compositeOf(decoded(output.buffer.subarray(0, transferHeadBytes), 8))).toMatchObject(fields)
        expect(new TransferFields().read(behind(composite("transfer", fields)) as ByteReader)).toMatchObject(fields)
        writeAccepted(output, 1, id, handle)
        const told = decoded(output.buffer.subarray(0, output.length), 8)
        const range = { first: id, last: handle, settled: true }
        expect(compositeOf(told)).toMatchObject({ ...range, role: true })
        expect(new DispositionFields().read(behind(told) as ByteReader)).toMatchObject({ ...range, state: { kind: "accepted" } })
      })
    ))

  it("are found wherever chunks end and the sink stops", () =>
    fc.assert(
      fc.property(
        fc.array(bytes(0, 40)),
        fc.iterator(fc.integer({ min: 1, max: 30 }), { minLength: Number.POSITIVE_INFINITY }),
        (bodies, sizes) => {
          const sent = [amqpHeader, ...bodies.map((body) => Buffer.from(encodeFrame(0, 0, binary(body))))]
          const found: Array<Buffer> = []
          const frame = (all: Buffer, start: number, end: number) =>
            found.push(all.subarray(start, end)) % 3 === 0 && splitter.stop()
          const splitter: FrameSplitter = new FrameSplitter({ frame }, 512)
          for (let rest = Buffer.concat(sent), size = 0; rest.length > 0; rest = rest.subarray(size)) {
            size = sizes.next().value ?? rest.length
            splitter.feed(rest.subarray(0, size))
          }
          for (const _ of sent) splitter.resume()
          expect(found).toEqual(sent)
        }
      )
    ))
})

describe("messages", () => {
  const messageOf = (all: Buffer) => {
    const { bodyEnd, bodyStart, bytes: kept, sectionsEnd, sectionsStart } = new ScannedMessage().scan(all, 0, all.length, true)
    return new AmqpMessage("x", "k", kept, sectionsStart, sectionsEnd, bodyStart, bodyEnd, false, true, -1, -1, 0, 1)
  }
  const delivered = (message: AmqpMessage): Buffer => {
    const encoder = new DeliveryEncoder()
    return Buffer.concat([encoder.encode(message, false, 0).view(), message.body, encoder.footer])
  }

  // Stored data: these bytes must stay readable.
  it.each([
    ["005370c0020141 005375a0026869", "005370c0020141 005375a0", "6869"],
    ["00537045", "00537045", ""],
    ["005377b1000000026869", "005377b1", "6869"],
    ["005375a00161 005375a00162", "00537045", "005375a00161 005375a00162"],
    ["005375a00161 005378c10100", "00537045 005378c10100 005375a0", "61"],
    ["00800000000000000075 a00161", "005375a0", "61"]
  ])("%s is kept as %s and %s", (published, sections, body) => {
    expect(messageOf(hex(published))).toMatchObject({ properties: hex(sections), body: hex(body) })
  })

  describe("with several data sections", () => {
    const body = hex("005375a00161 005375a000 005375b0000000026263")
    const joined = (given: AmqpMessage) => given.withProperties(withJoinAnnotation(given.properties), "x", "k")
    const message = joined(messageOf(body))
    const recordOf = (append: (builder: RecordBatchBuilder) => void) => {
      const builder = new RecordBatchBuilder()
      append(builder)
      const record = new RecordCursor(builder.finish())
      record.next()
      return record
    }
    const stored = () => recordOf((builder) => streamWriter().append(builder, message, 0))

    it("reach 0.9.1 joined", () => {
      expect([String(as091(message).body), readProperties(as091(message).properties).type]).toEqual(["abc", undefined])
    })

    it("reach 0.9.1 encoded unless they were published to be joined", () => {
      const converted = as091(messageOf(body))
      expect([converted.body, readProperties(converted.properties).type]).toEqual([body, "amqp-1.0"])
    })

    it.each(["", "005370c0020141", "005371c10100", "005370c0020141 005371c10100 005373c00301a100"])(
      "stay joined after a change of headers, and 1.0 sees no difference, behind the sections '%s'",
      (sections) => {
        const published = messageOf(Buffer.concat([hex(sections), body]))
        expect(delivered(joined(published))).toEqual(delivered(published))
        expect(String(as091(withHeaders(joined(published), new Map([["a", undefined]]))).body)).toBe("abc")
      }
    )

    it("keep their sections unless an interceptor changes the body", () => {
      const withBody = (text: string) =>
        changedLike(message, framedMessage("x", "other", as091(message).properties, Buffer.from(text), message))
      expect(messageOf(delivered(withBody("abc"))).body).toEqual(body)
      expect(String(messageOf(delivered(withBody("new"))).body)).toBe("new")
    })

    it("are stored in a stream joined and once, and keep their sections for 1.0", () => {
      const record = stored()
      expect([String(record.value), record.headers().at(-1)?.value?.includes("bc")]).toEqual(["abc", false])
      expect(streamMessageAt(record)?.body).toEqual(body)
    })

    it("keep their sections if a stream has stored them joined without the annotation", () => {
      const last = stored().headers().at(-1)?.value as Buffer
      const heads = last.subarray(6 + last.readUInt32BE(2))
      const native = { name: "emq-native", value: Buffer.concat([hex("01 02 00000004 00537045"), heads]) }
      const headers = encodeHeaders([stored().headers()[0], native])
      const read = streamMessageAt(recordOf((builder) => builder.appendRange(0, "k", Buffer.from("abc"), 0, 3, headers)))
      expect([read?.body, read && String(as091(read).body)]).toEqual([body, "abc"])
    })

    it("are read from a stream of release 0.7.0", () => {
      const native = { name: "emq-native", value: hex("01 01 00000004 00537045 00000000") }
      const headers = encodeHeaders([stored().headers()[0], native])
      const read = streamMessageAt(recordOf((builder) => builder.appendRange(0, "k", body, 0, body.length, headers)))
      expect([read?.body, read && as091(read).body]).toEqual([body, body])
    })
  })

  it("are refused before a huge array in a section or a descriptor is decoded", () => {
    // It lacks its last element, so decoding it would fail in another way.
    const array = Buffer.concat([hex("f0 00100005 00100001 50"), Buffer.alloc(0x100000)])
    expect(() => messageOf(Buffer.concat([hex("005374"), array]))).toThrow("bytes of properties and annotations")
    expect(() => messageOf(Buffer.concat([hex("00"), array]))).toThrow("a descriptor is neither")
  })

  it("lose their delivery annotations and a forged route on their way", () => {
    const section = (code: number, values: Record<string, Value>) => described(code, map(pairsOf(symbol, values)))
    const published = encoded(
      section(0x71, { hop: nil }),
      section(0x72, { "x-exchange": string("forged"), "x-own": nil }),
      described(0x77, nil)
    )
    const bytesOut = delivered(messageOf(published))
    expect(bytesOut.includes("hop")).toBe(false)
    expect(readSections(messageOf(bytesOut).properties).annotations).toEqual(
      pairsOf(symbol, { "x-exchange": string("x"), "x-routing-key": string("k"), "x-own": nil })
    )
  })

  it("that were accepted can be converted, changed and delivered, whatever they hold", async () => {
    const keys = fc.oneof(
      fc.constantFrom("x-opt-deaths", "x-death", "x-a", "CC", "x-message-id", "x-reply-to-topic").map(symbol),
      anyValue
    )
    const maps = fc.array(fc.tuple(keys, anyValue), { maxLength: 4 }).map(map)
    const published = fc
      .tuple(maps, fc.array(anyValue, { maxLength: 13 }), maps, anyValue)
      .map(([annotations, properties, application, body]) =>
        encoded(
          described(0x72, annotations),
          described(0x73, list(properties)),
          described(0x74, application),
          described(0x77, body)
        )
      )
    await fc.assert(
      fc.property(changed(published), (all) => {
        const message = attempt(() => messageOf(all))
        if (message === undefined) return
        expect(messageOf(delivered(message)).body).toEqual(message.body)
        const marked = as091(withHeaders(message, new Map([["x-mark", { type: "t", value: true }]])))
        const { headers } = readProperties(marked.properties)
        expect(headers?.get("x-mark")?.value).toBe(true)
        expect(headers?.get("CC")?.type).not.toBe("A")
        expect(messageOf(delivered(marked)).body).toEqual(message.body)
      }),
      { numRuns: 300 }
    )
  })
})

describe("SQL filters", () => {
  const application = pairsOf(string, { n: integer("int", 7), s: string("it's 5%"), "a b": { type: "boolean", value: true } })
  const sections = { ...noSections, application, properties: [binary(hex("ab")), nil, nil, string("order")] }

  it.each<[string, boolean]>([
    ["n + 1 * 2 = 9 AND -n < -6.5 AND n / 2 = 3.5", true],
    ["s = 'it''s 5%' AND s LIKE '_t%!%' ESCAPE '!' AND s NOT LIKE '%x%'", true],
    ["[a b] AND p.message_id = 0xAB AND properties.subject IN ('x', \"order\")", true],
    ["h.priority = 4 AND UTC() = 1000 AND missing IS NULL AND n IS NOT NULL", true],
    ["missing = 1 OR n = 7", true],
    ["NOT missing = 1", false],
    ["n <> 'text'", false],
    ["n / 0 > 0", false],
    ["n", false]
  ])("%s is %s", (expression, passes) => expect(sqlFilter(expression)(sections, 1000)).toBe(passes))

  it("share one limit of steps among their LIKEs, anew for each message", () => {
    const long = { ...noSections, application: pairsOf(string, { s: string("a".repeat(150_000)) }) }
    const [two, three] = [2, 3].map((count) => sqlFilter(Array(count).fill("s NOT LIKE 'b%'").join(" AND ")))
    expect([two?.(long, 0), three?.(long, 0), two?.(long, 0)]).toEqual([true, false, true])
  })

  it.each(["", "n =", "(n = 1", "n = 1 2", "m.x = 1", "n NOT 1", "s LIKE 'a!' ESCAPE '!'", "n # 1", `${"(".repeat(300)}n`])(
    "%s is refused",
    (expression) => expect(() => sqlFilter(expression)).toThrow("the SQL filter is not valid")
  )
})
