/**
 * The filters of a source [AMQP-1.0 3.5.8]: where to begin in a stream, and which of its messages are wanted.
 *
 * A filter that is not known is left out of the answer, as the standard has it. One that is known and cannot be applied refuses the link,
 * because clients do not look at the answer and would take what they did not ask for.
 */
import type { StreamFilter, StreamStart } from "@effectmq/queues/Queue"
import { streamStartOf } from "../../queue/streamStartOf.js"
import { Amqp10Error } from "../../codec/amqp10/Amqp10Error.js"
import type { Sections } from "../../codec/amqp10/Sections.js"
import { integerOf, lookUp, type Pairs, textOf, type Value } from "../../codec/amqp10/Value.js"
import { fieldOf } from "../../messages/amqp10/FieldValues.js"
import { areEqual, operandOf, propertyIndexOf, sqlFilter } from "./SqlFilter.js"

export type MessageTest = (sections: Sections, nowMs: number) => boolean

export interface SourceFilters {
  /** Those that are in effect. */
  readonly applied: Pairs
  readonly start: StreamStart | undefined
  readonly filter: StreamFilter | undefined
  /** A message must pass all. */
  readonly tests: ReadonlyArray<MessageTest>
}

const namesByCode = new Map([
  [0x120, "amqp:sql-filter"],
  [0x173, "amqp:properties-filter"],
  [0x174, "amqp:application-properties-filter"],
  [0x468c00000003, "apache.org:no-local-filter:list"],
  [0x468c00000004, "apache.org:selector-filter:string"]
])

const fieldsMax = 16
const testsMax = 4

const invalid = (name: string) => new Amqp10Error("amqp:invalid-field", `the value of the filter ${name} is not valid`)

/** `&p:` asks for a prefix, `&s:` for a suffix, and `&&` is one `&`. */
const matcherOf = (wanted: Value): ((given: Value | undefined) => boolean) => {
  const text = textOf(wanted) ?? ""
  if (text.startsWith("&p:")) return (given) => textOf(given)?.startsWith(text.slice(3)) === true
  if (text.startsWith("&s:")) return (given) => textOf(given)?.endsWith(text.slice(3)) === true
  if (wanted.type === "null") return (given) => given !== undefined
  const operand = text.startsWith("&&") ? text.slice(1) : operandOf(wanted)
  return (given) => areEqual(operand, operandOf(given)) === true
}

const fieldsTest = (name: string, value: Value): MessageTest => {
  if (value.type !== "map" || value.value.length > fieldsMax) throw invalid(name)
  const tests = value.value.map(([key, wanted]): MessageTest => {
    const [field, matches] = [textOf(key), matcherOf(wanted)]
    if (field === undefined) throw invalid(name)
    if (name === "amqp:application-properties-filter") return ({ application }) => matches(lookUp(application, field))
    const at = propertyIndexOf(field)
    if (at === undefined) throw invalid(name)
    return ({ properties }) => matches(properties[at])
  })
  return (sections, nowMs) => tests.every((test) => test(sections, nowMs))
}

const startOf = (value: Value, nowMs: number): StreamStart | undefined => {
  if (value.type === "timestamp") return { at: "time", timeMs: Number(value.value) }
  const field = fieldOf(value)
  return field && streamStartOf(field, nowMs)
}

/** @throws Amqp10Error */
export const sourceFilters = (given: Pairs | undefined, isStream: boolean, nowMs: number): SourceFilters => {
  const applied: Array<Pairs[number]> = []
  const tests: Array<MessageTest> = []
  let start: StreamStart | undefined
  let values: ReadonlyArray<string | undefined> | undefined
  let matchesUnfiltered = false
  for (const entry of given ?? []) {
    const [key, filter] = entry
    const descriptor = filter.type === "described" ? filter.descriptor : key
    const value = filter.type === "described" ? filter.value : filter
    const name = textOf(descriptor) ?? namesByCode.get(integerOf(descriptor) ?? 0) ?? ""
    if (name === "apache.org:selector-filter:string" || name === "apache.org:no-local-filter:list")
      throw new Amqp10Error("amqp:not-implemented", "JMS selectors and no-local are not supported")
    const isExpression = /^amqp:(sql|properties|application-properties)-filter$/.test(name)
    if (isExpression && !isStream) throw new Amqp10Error("amqp:not-implemented", `${name} is supported by streams only`)
    if (!isStream) continue
    if (isExpression) {
      if (tests.length === testsMax)
        throw new Amqp10Error("amqp:resource-limit-exceeded", `more than ${testsMax} filter expressions`)
      tests.push(name === "amqp:sql-filter" ? sqlFilter(textOf(value) ?? "") : fieldsTest(name, value))
    } else if (name === "rabbitmq:stream-offset-spec") {
      start = startOf(value, nowMs)
      if (start === undefined) throw invalid(name)
    } else if (name === "rabbitmq:stream-filter") {
      values = (value.type === "list" || value.type === "array" ? value.value : [value]).map(textOf)
      if (values.includes(undefined)) throw invalid(name)
    } else if (name === "rabbitmq:stream-match-unfiltered") matchesUnfiltered = value.value === true
    else continue
    applied.push(entry)
  }
  return { applied, start, tests, filter: values && { values: new Set(values as ReadonlyArray<string>), matchesUnfiltered } }
}
