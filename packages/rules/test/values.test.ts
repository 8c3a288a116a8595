/** A rule either keeps a value or fails. */
import type { RuleAction } from "@effectmq/schemas/metadata/Rule"
import { Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { takeThreadSharesFrom } from "@effectmq/runtime/memory/threadShares"
import { expect, it, onTestFinished } from "vitest"
import { CompiledRule } from "../src/core/CompiledRule.js"
import type { Environment } from "../src/core/Frame.js"
import { tryRule } from "../src/core/tryRule.js"

const environment = {
  nowMs: () => 0,
  decode: () => ({ nan: Number.NaN, low: Number.NEGATIVE_INFINITY }),
  schemaSteps: () => 0
} as unknown as Environment

const tried = (fields: string, payload: string | Buffer, actions: ReadonlyArray<RuleAction> = []) =>
  tryRule(
    new CompiledRule({ sql: `SELECT ${fields} FROM "t"`, actions, run: "r" }),
    { payloadBase64: Buffer.from(payload).toString("base64") },
    environment
  )

const resultOf = (expression: string, payload: string | Buffer) => {
  const { outputs, reason } = tried(`${expression} AS v`, payload)
  return reason ?? outputs[0].json.slice('{"v":'.length, -1)
}

const id = "1795292668348461057"
const latin1 = Buffer.from('{"a":"caf\u00e9"}', "latin1")

it.each([
  [`[payload.a = ${id}, payload.a = 1795292668348461058, payload.a < ${id}.5]`, `${id}.0`, "[true,false,true]"],
  [`[payload.a > ${id}, payload.a = '+0${id}.50', payload.a IN (${id}.25)]`, `${id}.5`, "[true,true,false]"],
  ["payload.a = 1795292668348461000", "1795292668348461000.0", "true"],
  ["[payload.a = 0.1, payload.a <= 0.1, payload.a = '.1']", "0.10000000000000001", "[true,true,true]"],
  ["payload.a > 12345678901234.5678", "12345678901234.5679", "true"],
  ["[payload.a + 1, payload.a mod 10, is_int(payload.a)]", `${id}.0`, "[1795292668348461058,7,true]"],
  [
    "[floor(payload.a), ceil(payload.a), round(payload.a), abs(payload.a)]",
    `-${id}.5`,
    `[-1795292668348461058,-${id},-1795292668348461058,${id}.5]`
  ],
  [`[int(payload.a), int('${id}.9'), ceil(1e-400)]`, `${id}.5`, `[${id},${id},1]`]
])("%s of %s", (expression, number, expected) => expect(resultOf(expression, `{"a":${number}}`)).toBe(expected))

it("writes NaN and the infinities as text", () => {
  expect(resultOf("schema_decode(payload)", "")).toBe('{"nan":"NaN","low":"-Infinity"}')
  expect(resultOf("str(map_get('nan', schema_decode(payload)))", "")).toBe('"NaN"')
})

it.each(["payload.a", "json_decode(payload)", "upper(payload)", "payload + 'x'"])(
  "%s fails for bytes that are not UTF-8",
  (expression) => expect(resultOf(expression, latin1)).toMatch(/not UTF-8|not binary data/)
)

it("keeps a real replacement character", () => expect(resultOf("payload.a", '{"a":"\ufffd"}')).toBe('"\ufffd"'))

it("keeps bytes in a template, and refuses half of a surrogate pair", () => {
  const sent = (payload: string, given: string | Buffer) => {
    const { outputs, reason } = tried("payload", given, [{ to: "queue", queue: "q", payload }])
    return reason ?? Buffer.from(outputs[0].messages[0].payloadBase64, "base64").toString("latin1")
  }
  expect(sent("<${payload}>", latin1)).toBe(`<${latin1.toString("latin1")}>`)
  expect(sent('{"a":"${payload}"}', latin1)).toBe(`{"a":"${latin1.toString("base64")}"}`)
  expect(sent("<${payload.a}>", '{"a":"\\ud83d"}')).toContain("half of a surrogate pair")
})

it("a small node fails on JSON with too many values, and does not take it for other text", () => {
  const dense = `{"a":1,"b":[${Array(200_000).fill("{}")}]}`
  const quoting: ReadonlyArray<RuleAction> = [{ to: "mqtt", topic: "out", payload: '{"all": ${payload}}' }]
  expect([resultOf("payload.a", dense), tried("payload", dense, quoting).reason]).toEqual(["1", undefined])
  takeThreadSharesFrom(new Budget({ workingBytes: 80 * 2 ** 20 }))
  onTestFinished(() => takeThreadSharesFrom(noBudget))
  expect(resultOf("payload.a", dense)).toContain("node.memoryBytes")
  expect(tried("payload", dense, quoting).reason).toContain("node.memoryBytes")
})
