/** Exchanges beside a plain model, and what a virtual host promises of its objects. */
import { hostOfTenant, tenantOfHost } from "@effectmq/schemas/VirtualHostName"
import { work } from "@effectmq/queues/scheduling/Work"
import * as fc from "fast-check"
import { describe, expect, it } from "vitest"
import { bool, emptyTable, type Field, type FieldTable, long, sameField, tableOf, text } from "../src/codec/FieldTable.js"
import type { Binding } from "../src/exchanges/Binding.js"
import type { Policy } from "../src/topology/Definition.js"
import { HashMatcher } from "../src/exchanges/HashMatcher.js"
import { HeadersMatcher } from "../src/exchanges/HeadersMatcher.js"
import type { Matcher } from "../src/exchanges/Matcher.js"
import { ModulusMatcher } from "../src/exchanges/ModulusMatcher.js"
import { policyFor } from "../src/topology/Policies.js"
import { RecentHistoryMatcher } from "../src/exchanges/RecentHistoryMatcher.js"
import { TopicMatcher } from "../src/exchanges/TopicMatcher.js"
import { idOf, messageOf } from "./QueueWorld.js"

const binding = (destination: string, routingKey: string): Binding => ({
  source: "x",
  destination,
  destinationKind: "queue",
  routingKey,
  arguments: emptyTable
})

const matched = (matcher: Matcher, routingKey: string, headers = tableOf({ a: text("b") })): ReadonlyArray<string> => {
  const found: Array<string> = []
  matcher.match({ routingKey, headers: () => headers, property: () => undefined }, ({ destination }) => found.push(destination))
  return found.sort()
}

const word = fc.constantFrom("a", "b", "", "*", "#")
const pattern = fc.array(word, { minLength: 1, maxLength: 5 }).map((words) => words.join("."))
const key = fc.array(fc.constantFrom("a", "b", "c", ""), { maxLength: 5 }).map((words) => words.join("."))

/** The rule of the specification, word by word. */
const finds = (pattern: ReadonlyArray<string>, words: ReadonlyArray<string>): boolean => {
  const [first, ...rest] = pattern
  if (first === undefined) return words.length === 0
  if (first === "#") return finds(rest, words) || (words.length > 0 && finds(pattern, words.slice(1)))
  return words.length > 0 && (first === "*" || first === words[0]) && finds(rest, words.slice(1))
}
const words = (text: string) => (text === "" ? [] : text.split("."))

const field = fc.constantFrom<Field>(
  text("1"),
  text("2"),
  long(1),
  { type: "b", value: 1 },
  { type: "d", value: 1 },
  { type: "d", value: Number.NaN },
  { type: "l", value: 2n ** 60n },
  bool(true),
  { type: "V", value: undefined },
  { type: "x", value: Buffer.from("1") },
  { type: "A", value: [long(1)] }
)
const fields = fc.dictionary(fc.constantFrom<string>("a", "b", "c", "x-a"), field)
const headersBinding = (destination: string, given: Readonly<Record<string, Field>>): Binding => ({
  ...binding(destination, ""),
  arguments: tableOf(given)
})

describe("exchanges", () => {
  it("of type headers find each binding whose conditions are met once, also after bindings went", async () => {
    const wanted = fc.record({ kind: fc.constantFrom("all", "any", "all-with-x", "any-with-x"), given: fields })
    await fc.assert(
      fc.property(fc.array(wanted, { maxLength: 12 }), fc.nat(4), fields, (all, gone, headers) => {
        const matcher = new HeadersMatcher()
        const bindings = all.map(({ given, kind }, at) => headersBinding(String(at), { ...given, "x-match": text(kind) }))
        for (const one of bindings) matcher.add(one)
        for (const one of bindings.slice(0, gone)) matcher.remove(one)
        const expected = all.flatMap(({ given, kind }, at) => {
          const results = Object.entries(given)
            .filter(([name]) => kind.endsWith("-with-x") || !name.startsWith("x-"))
            .map(([name, value]) =>
              Object.entries(headers).some(([other, field]) => other === name && (value.type === "V" || sameField(field, value)))
            )
          return at >= gone && (kind.startsWith("any") ? results.some(Boolean) : results.every(Boolean)) ? [String(at)] : []
        })
        expect(matched(matcher, "", tableOf(headers))).toEqual(expected.sort())
      }),
      { numRuns: 1000 }
    )
  })

  it("of type headers compare a message with few of many bindings", () => {
    const matcher = new HeadersMatcher()
    const fieldsOf = (customer: number) => ({ kind: text("order"), customer: long(customer) })
    for (let customer = 0; customer < 1000; customer++) matcher.add(headersBinding(String(customer), fieldsOf(customer)))
    const unitsBefore = work.units
    expect(matched(matcher, "", tableOf(fieldsOf(617)))).toEqual(["617"])
    expect(work.units - unitsBefore).toBeLessThan(20)
  })

  it("of type topic find what the words say, also after bindings went", async () => {
    await fc.assert(
      fc.property(fc.uniqueArray(pattern, { maxLength: 8 }), fc.nat(8), key, (patterns, gone, key) => {
        const matcher = new TopicMatcher()
        const bindings = patterns.map((pattern) => binding(pattern, pattern))
        for (const one of bindings) matcher.add(one)
        for (const one of bindings.slice(0, gone)) matcher.remove(one)
        const expected = patterns.slice(gone).filter((pattern) => finds(words(pattern), words(key)))
        expect(matched(matcher, key)).toEqual(expected.sort())
      }),
      { numRuns: 1000 }
    )
  })

  it("of type x-consistent-hash share by weight, and move only what a new binding gets", () => {
    const matcher = new HashMatcher(emptyTable)
    matcher.add(binding("one", "1"))
    matcher.add(binding("three", "3"))
    const keys = Array.from({ length: 4000 }, (_, at) => `key-${at}`)
    const before = keys.map((key) => matched(matcher, key)[0])
    const share = before.filter((queue) => queue === "three").length / keys.length
    expect(share).toBeGreaterThan(0.7)
    expect(share).toBeLessThan(0.8)
    matcher.add(binding("new", "1"))
    const after = keys.map((key) => matched(matcher, key)[0])
    expect(after.filter((queue, at) => queue !== before[at] && queue !== "new")).toEqual([])
  })
})

describe("exchanges of plugins", () => {
  it("x-modulus-hash gives each key one destination, whatever the bindings say", () => {
    const matcher = new ModulusMatcher()
    for (const [name, key] of [
      ["b", "x"],
      ["a", ""],
      ["b", "y"],
      ["c", ""]
    ] as const)
      matcher.add(binding(name, key))
    const found = Array.from({ length: 300 }, (_, at) => matched(matcher, `key-${at}`))
    expect(found.every(({ length }) => length === 1)).toBe(true)
    expect(new Set(found.flat())).toEqual(new Set(["a", "b", "c"]))
    expect(matched(matcher, "key-1")).toEqual(found[1])
  })

  it("x-recent-history keeps the last messages for new bindings, but for those that say no", () => {
    const matcher = new RecentHistoryMatcher(tableOf({ "x-recent-history-length": { type: "I", value: 2 } }))
    const publish = (id: number, headers: FieldTable = emptyTable) => {
      const message = messageOf(id)
      // Twice, as with two routing keys.
      for (let times = 0; times < 2; times++) {
        matcher.match({ message, routingKey: "", headers: () => headers, property: () => undefined }, () => {})
      }
    }
    for (const id of [1, 2, 3]) publish(id)
    publish(4, tableOf({ "x-recent-history-no-store": bool(true) }))
    expect([...matcher.recent()].map(idOf)).toEqual([2, 3])
    expect(() => new RecentHistoryMatcher(tableOf({ "x-recent-history-length": text("2") }))).toThrow("x-recent-history-length")
  })
})

describe("policies of operators", () => {
  it("cap the numbers of the other policy, and hold where there is none", () => {
    const policy = (name: string, definition: FieldTable, isOperator: boolean) =>
      ({ name, pattern: "^q", appliesTo: "queues", priority: 0, definition, isOperator }) as const
    const number = (value: number): Field => ({ type: "I", value })
    const own = policy(
      "own",
      tableOf({ "max-length": number(10), "message-ttl": number(100), overflow: text("drop-head") }),
      false
    )
    const operator = policy("cap", tableOf({ "max-length": number(50), "message-ttl": number(60), expires: number(9) }), true)
    const queue = { name: "q1", durable: true, autoDelete: false, arguments: emptyTable }
    const values = (policies: ReadonlyArray<Policy>) =>
      Object.fromEntries([...(policyFor(policies, queue)?.definition ?? [])].map(([key, { value }]) => [key, value]))
    expect(values([operator, own])).toEqual({ "max-length": 10, "message-ttl": 60, overflow: "drop-head", expires: 9 })
    expect(values([operator])).toEqual({ "max-length": 50, "message-ttl": 60, expires: 9 })
    expect(policyFor([operator, own], { ...queue, name: "other" })).toBeUndefined()
  })
})

describe("virtual hosts", () => {
  it("have a tenant each, and back", async () => {
    const host = fc.oneof(
      fc.string({ unit: "binary", minLength: 1, maxLength: 20 }),
      fc.constantFrom("/", "default", "a_2F", "_64efault", "a/b")
    )
    await fc.assert(
      fc.property(host, host, (one, other) => {
        const tenant = tenantOfHost(one, "default")
        expect(tenant).toMatch(/^[A-Za-z0-9._-]+$/)
        expect(hostOfTenant(tenant, "default")).toBe(one)
        if (one !== other) expect(tenantOfHost(other, "default")).not.toBe(tenant)
      }),
      { numRuns: 500 }
    )
  })
})
