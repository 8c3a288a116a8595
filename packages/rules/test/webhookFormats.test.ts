import { expect, it } from "vitest"
import { type BulkAction, compileLines } from "../src/connectors/webhook/core/batchLines.js"
import { connectorProblem } from "../src/definitions/core/connectorProblem.js"
import { type Environment, Frame } from "../src/core/Frame.js"
import { StoredInput } from "../src/core/Inputs.js"
import { type Batch, type LogRecord, Outage, Refusal } from "../src/Connector.js"
import { bulkOutcomes } from "../src/connectors/webhook/bulkOutcomes.js"
import { httpObjection, quoterOf } from "../src/connectors/webhook/httpObjection.js"
import { recordId } from "../src/connectors/webhook/recordId.js"

const influx = (template: string, payload: object) =>
  compileLines("influxdb", template)(
    new Frame(new StoredInput(Buffer.from(JSON.stringify(payload)), [], {}), {} as Environment),
    ""
  )

it("an InfluxDB line leaves out the fields without a value, but needs its tags and one field", () => {
  const template = 'my\\ m,d=${payload.d} a=${payload.a}i,note="a, ${coalesce(payload.x, payload.note)}",b=${payload.b} ${1 + 1}'
  expect(influx(template, { d: "x y", a: 0, note: '"', b: false })).toBe('my\\ m,d=x\\ y a=0i,note="a, \\"",b=false 2\n')
  expect(influx(template, { d: "x", a: null, b: 1 })).toBe("my\\ m,d=x b=1 2\n")
  expect(influx("m a=${payload.a}\nm b=${payload.b}", { b: 1 })).toBe("m b=1\n")
  for (const payload of [{ d: "x" }, { a: 1 }]) expect(() => influx(template, payload)).toThrow()
})

const outcomesOf = (action: BulkAction, items: ReadonlyArray<object>) =>
  bulkOutcomes(Buffer.from(JSON.stringify({ errors: true, items })), {
    action,
    ids: items.map((_, at) => `${at}`),
    quoted: String
  })

it("a document whose id an ingest pipeline has set is not dropped, and does not overtake its earlier version", () => {
  expect(outcomesOf("create", [{ create: { _id: "a", status: 409 } }])).toEqual([expect.any(Refusal)])
  const items = Object.entries({ a1: 429, a2: 200, b1: 200 }).map(([[_id], status]) => ({ index: { _id, status } }))
  expect(outcomesOf("index", items)).toEqual([expect.any(Outage), expect.any(Outage), undefined])
})

it("a deletion of a missing document is done, and a deletion does not overtake the version before it", () => {
  const items = [
    { delete: { _id: "a", status: 404 } },
    { index: { _id: "b", status: 429 } },
    { delete: { _id: "b", status: 404 } }
  ]
  expect(outcomesOf("index", items)).toEqual([undefined, expect.any(Outage), expect.any(Outage)])
})

it.each([
  [{ documentId: "${key}", batch: "jsonl" }, "only the format elasticsearch"],
  [{ documentId: "one", batch: "elasticsearch" }, "needs a placeholder"],
  [{ tombstones: "delete" }, "can delete only"],
  [{ tombstones: "delete", batch: "jsonl" }, "can delete only"],
  [{ tombstones: "send", batch: "jsonl" }, "needs a template"]
] as const)("a webhook with %j is refused", (options, problem) =>
  expect(connectorProblem({ type: "webhook", url: "http://h/rows", ...options })).toContain(problem)
)

it("two records that have had the same offset have different ids, and earlier records keep theirs", () => {
  const batch: Batch = { name: "t", logId: "51", partition: 0, from: 0, checksumsFrom: 7, records: [] }
  const recordOf = (offset: number, more: object = {}) => ({ offset, timestampMs: 1, ...more }) as LogRecord
  expect(recordId("r", batch, [recordOf(6)])).toBe("r-51-0-6")
  const others = [{}, { timestampMs: 2 }, { key: Buffer.from("a") }, { value: Buffer.from("a") }, { value: Buffer.alloc(0) }, {}]
  for (const before of [[], [recordOf(6)]]) {
    const ids = others.map((more) => recordId("r", batch, [...before, recordOf(7, more)]))
    expect(ids.map((id) => ids.indexOf(id))).toEqual([0, 1, 2, 3, 4, 0])
  }
})

it("a request keeps its id when compaction removes a record in its middle", () => {
  const batch: Batch = { name: "t", logId: "51", partition: 0, from: 0, checksumsFrom: 0, records: [] }
  const idOf = (...offsets: ReadonlyArray<number>) =>
    recordId(
      "r",
      batch,
      offsets.map((offset) => ({ offset, timestampMs: 1 }) as LogRecord)
    )
  expect(idOf(1, 3)).toBe(idOf(1, 2, 3))
})

it("a bulk answer tells a stored document from a bad one and from an index that is unavailable", () => {
  const results = [[201], [409], [400, "mapper_parsing_exception"], [400, "index_closed_exception"], [429, "x_exception"]]
  const items = results.map(([status, type]) => ({ create: { status, error: { type, reason: "PRIVATE" } } }))
  const outcomes = outcomesOf("create", items)
  expect(outcomes.map((outcome) => outcome?.constructor.name)).toEqual([undefined, undefined, "Refusal", "Outage", "Outage"])
  expect(outcomes[2]).toEqual({ summary: expect.not.stringContaining("PRIVATE"), reason: expect.stringContaining("PRIVATE") })
})

it.each([
  [500, "Code: 27. DB::Exception: Cannot parse input", undefined, { summary: "the server answered 500" }],
  [500, "Code: 252. DB::Exception: Too many parts", undefined, { mayBeAboutRecord: true }],
  [503, "", undefined, { mayBeAboutRecord: false }],
  [413, "", "3", { pauseMs: 3000 }]
])("the response %d %s is classified", (status, text, retryAfter, expected) => {
  const headers = new Map(retryAfter === undefined ? [] : [["retry-after", retryAfter]])
  expect(httpObjection({ status, headers }, text, String)).toMatchObject(expected)
})

it("a server's text does not reveal the webhook's secrets", () => {
  const quoted = quoterOf({ type: "webhook", url: "http://u:p%40w@h/T0KEN-1/${key}?k=a%2Bbcdef", headers: { a: "Bot t0ken-2" } })
  expect(quoted(`no /T0KEN-1/x?k=a+bcdef\nfor p@w ${btoa("u:p@w")} t0ken-2`)).toBe("no /***/x?k=*** for *** *** ***")
})

it.each(["K3Y:", "K3Y", "a-long-key-as-user-name:X"])("a server's text does not reveal the key in the login %s", (login) => {
  const [key, password = ""] = login.split(":")
  expect(quoterOf({ type: "webhook", url: `https://${login}@h` })(`no ${key} ${btoa(`${key}:${password}`)}`)).toBe("no *** ***")
})
