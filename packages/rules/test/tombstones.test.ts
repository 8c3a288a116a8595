import type { RuleAction } from "@effectmq/schemas/metadata/Rule"
import { expect, it } from "vitest"
import { CompiledRule } from "../src/core/CompiledRule.js"
import { type Environment, Frame } from "../src/core/Frame.js"
import { StoredInput } from "../src/core/Inputs.js"

const toTopic: RuleAction = { to: "topic", topic: "out" }

const outputsOf = (fields: string, action: RuleAction, where = "true") => {
  const rule = new CompiledRule({ sql: `SELECT ${fields} FROM "$topics/in" WHERE ${where}`, actions: [action], run: "r" })
  const frame = new Frame(new StoredInput(undefined, [], { key: Buffer.from("k"), offset: 0 }), {} as Environment)
  return rule.render(frame, rule.outputsOf(frame), []).map(({ content, destination }) => ({ destination, ...content }))
}

it.each<[string, RuleAction, string?]>([
  ["key, payload.a AS a", toTopic],
  ["payload.a AS a", { ...toTopic, key: "${key}" }],
  ["payload.a * 2 AS a", { to: "connector", connector: "c" }],
  ["schema_decode(payload) AS d", toTopic, "is_null(payload) OR d.a > 1"],
  ["*", { ...toTopic, payload: '{"a":${payload.a}}' }],
  ["*", { ...toTopic, payload: "${payload}" }]
])("a rule that selects %s passes a tombstone on to %j", (...rule) =>
  expect(outputsOf(...rule)).toMatchObject([{ payload: undefined, destination: { key: Buffer.from("k") } }])
)

it.each<[string, RuleAction, string]>([
  ["payload.a AS a, is_null(payload) AS gone", toTopic, '{"gone":true}'],
  ["key", toTopic, '{"key":"k"}'],
  ["*, payload.a AS a", toTopic, '"key":"k"'],
  ["coalesce(payload.a, 'none') AS payload", { ...toTopic, payload: "${payload}" }, "none"],
  ["payload.a AS a", { ...toTopic, key: "other" }, "{}"],
  ["payload.a AS a", { to: "mqtt", topic: "out" }, "{}"]
])("a rule that selects %s for %j keeps its own output", (fields, action, expected) =>
  expect(String(outputsOf(fields, action)[0].payload)).toContain(expected)
)

it("WHERE decides whether a tombstone is passed on", () => {
  expect(outputsOf("schema_decode(payload) AS d", toTopic, "key = 'other'")).toEqual([])
  expect(() => outputsOf("schema_decode(payload) AS d", toTopic, "d.a > 1")).toThrow("schema_decode")
})
