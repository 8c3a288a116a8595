/**
 * Every normative statement of MQTT that binds servers has a test whose title names it.
 */
import { describe, expect, it } from "vitest"
import { statements, testsById } from "./Clauses.js"

const all = statements()
const tests = testsById()

describe("mqttStatements.txt", () => {
  it("lists every statement of both specifications once", () => {
    expect(all.filter(({ id }) => id.startsWith("MQTT3-")).length).toBe(141)
    expect(all.filter(({ id }) => id.startsWith("MQTT5-")).length).toBe(251)
    expect(new Set(all.map(({ id }) => id)).size).toBe(all.length)
  })

  it("has a test for every statement that binds servers", () => {
    const without = all.filter(({ exemption, id }) => !tests.has(id) && exemption === undefined)
    expect(without.map(({ id }) => id)).toEqual([])
  })

  it("knows every statement that a test names", () => {
    const known = new Set(all.map(({ id }) => id))
    expect([...tests.keys()].filter((id) => !known.has(id))).toEqual([])
  })
})
