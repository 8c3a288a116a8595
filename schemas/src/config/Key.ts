/**
 * One configuration key: its type, default, unit and words. The table in Keys.ts is made of these, and everything that has
 * to do with configuration (parsing, errors, `effectmq config show`, the documentation) is driven by that table.
 */
import { issuesOf } from "../json/issuesOf.js"
import * as Schema from "effect/Schema"
import * as Result from "effect/Result"
import { EngineName, engineNames } from "../Ids.js"
import { type DurationUnit, parseDuration, parseSize } from "./Units.js"

/** How a value is read from text (environment, flags): as it stands, as JSON, or as JSON or a list with commas. */
export type TextForm = "verbatim" | "json" | "comma-list"

export interface Key<A> {
  readonly schema: Schema.Codec<A, unknown>
  readonly fallback: A
  /** What a right value looks like; completes "expected ...". */
  readonly expected: string
  /** Of the number, for instance "seconds"; "" where it has none. */
  readonly unit: string
  readonly doc: string
  readonly form: TextForm
  /** Never printed. */
  readonly secret: boolean
  /** Other ways in which people write a value, as the one that the schema knows. */
  readonly spelled?: (value: unknown) => unknown
}

export type KeyType<K> = K extends Key<infer A> ? A : never

interface Words<A> {
  readonly fallback: A
  readonly doc: string
  readonly unit?: string
}

const key = <A, I>(schema: Schema.Codec<A, I>, expected: string, form: TextForm, words: Words<A>): Key<A> => ({
  schema,
  fallback: words.fallback,
  expected,
  unit: words.unit ?? "",
  doc: words.doc,
  form,
  secret: false
})

const durationUnitByName: Readonly<Record<string, DurationUnit>> = { ms: "ms", s: "s", seconds: "s", minutes: "m", days: "d" }

/** How a key that counts bytes or time reads a value with a unit. Undefined for all other keys. */
const unitsOf = (unit: string) => {
  if (unit.startsWith("bytes")) return { parse: parseSize, hint: "in bytes, or with a unit such as 512KiB, 10MB or 1GiB" }
  const durationUnit = durationUnitByName[unit]
  if (durationUnit === undefined) return undefined
  return { parse: (text: string) => parseDuration(text, durationUnit), hint: `in ${unit}, or with a unit such as 90s, 2h or 7d` }
}

/** Hundreds of keys share a few dozen ranges, and every start would build a schema for each. */
const integersByRange = new Map<string, Schema.Codec<number>>()

const integerBetween = (min: number, max: number): Schema.Codec<number> => {
  const schema = integersByRange.get(`${min} ${max}`) ?? Schema.Int.check(Schema.isBetween({ minimum: min, maximum: max }))
  integersByRange.set(`${min} ${max}`, schema)
  return schema
}

/** A whole number within bounds. A size or a duration may be written with a unit. */
export const integer = (words: Words<number> & { readonly min: number; readonly max: number }): Key<number> => {
  const { max, min, unit = "" } = words
  const plain = key(integerBetween(min, max), `a whole number from ${min} to ${max}`, "json", words)
  const parse = unitsOf(unit)?.parse
  return parse === undefined ? plain : { ...plain, spelled: (value) => (typeof value === "string" ? parse(value.trim()) : value) }
}

/** A whole number that may be absent. */
export const optionalInteger = (words: Omit<Parameters<typeof integer>[0], "fallback">): Key<number | undefined> => {
  const required = integer({ ...words, fallback: words.min })
  return { ...required, schema: Schema.UndefinedOr(required.schema), fallback: undefined }
}

/** Any number within bounds. */
export const decimal = (words: Words<number> & { readonly min: number; readonly max: number }): Key<number> =>
  key(
    Schema.Number.check(Schema.isBetween({ minimum: words.min, maximum: words.max })),
    `a number from ${words.min} to ${words.max}`,
    "json",
    words
  )

/** A TCP port; 0 lets the system choose. */
export const port = (words: Words<number>): Key<number> => integer({ ...words, min: 0, max: 65535 })

const flagByWord = new Map([
  ["true", true],
  ["yes", true],
  ["on", true],
  ["false", false],
  ["no", false],
  ["off", false]
])

export const flag = (words: Words<boolean>): Key<boolean> => ({
  ...key(Schema.Boolean, "true or false", "json", words),
  spelled: (value) => (typeof value === "string" ? (flagByWord.get(value.trim().toLowerCase()) ?? value) : value)
})

const Text = Schema.String.check(Schema.isMinLength(1))
const OptionalText = Schema.UndefinedOr(Text)

export const text = (words: Words<string>): Key<string> => key(Text, "a non-empty string", "verbatim", words)

/** A text that may be absent. */
export const optionalText = (words: Omit<Words<string>, "fallback">): Key<string | undefined> =>
  key<string | undefined, unknown>(OptionalText, "a non-empty string", "verbatim", { ...words, fallback: undefined })

/** A text that may be absent and is never shown. */
export const secretText = (words: Omit<Words<string>, "fallback">): Key<string | undefined> => ({
  ...optionalText(words),
  secret: true
})

/** A secret with a least length. `how` says how one is made. */
export const longSecret = (
  words: Omit<Words<string>, "fallback"> & { readonly lengthMin: number; readonly how: string }
): Key<string | undefined> => ({
  ...secretText(words),
  schema: Schema.UndefinedOr(Schema.String.check(Schema.isMinLength(words.lengthMin))),
  expected: `at least ${words.lengthMin} random characters, such as from ${words.how}`
})

export const oneOf = <const Values extends readonly [string, ...Array<string>]>(
  values: Values,
  words: Words<Values[number]>
): Key<Values[number]> => ({
  ...key(Schema.Literals(values), `one of ${values.join(", ")}`, "verbatim", words),
  spelled: (value) =>
    typeof value === "string" ? (values.find((one) => one.toLowerCase() === value.trim().toLowerCase()) ?? value) : value
})

/** A whole number out of a few. */
export const oneOfNumbers = <const Values extends readonly [number, ...Array<number>]>(
  values: Values,
  words: Words<Values[number]>
): Key<Values[number]> => key(Schema.Literals(values), `one of ${values.join(", ")}`, "json", words)

/** The name of a storage engine. */
export const engineName = (words: Words<string>): Key<string> =>
  key(EngineName, `one of ${engineNames.join(", ")}, or an engine of your own`, "verbatim", words)

/** A list of texts. */
export const textList = (words: Words<ReadonlyArray<string>>): Key<ReadonlyArray<string>> =>
  key(Schema.Array(Text), "a list of strings, or a comma-separated string", "comma-list", words)

/** At least one of a few words. */
export const someOf = <Value extends string>(
  values: ReadonlyArray<Value>,
  words: Words<ReadonlyArray<Value>>
): Key<ReadonlyArray<Value>> =>
  key(
    Schema.Array(Schema.Literals(values)).check(Schema.isMinLength(1)),
    `one or more of ${values.join(", ")}`,
    "comma-list",
    words
  )

/** A list of objects. `expected` shows one. */
export const list = <A, I>(
  item: Schema.Codec<A, I>,
  words: Words<ReadonlyArray<A>> & { readonly expected: string; readonly countMax: number }
): Key<ReadonlyArray<A>> => key(Schema.Array(item).check(Schema.isMaxLength(words.countMax)), words.expected, "json", words)

/** What the text of an environment variable or flag stands for; the schema judges it afterwards. */
export const valueOfText = (definition: Key<unknown>, value: string): unknown => {
  if (definition.form === "verbatim") return value
  try {
    return JSON.parse(value)
  } catch {
    return definition.form === "comma-list" ? value.split(",").map((part) => part.trim()) : value
  }
}

/** Checks a value. The failure is a detail to add to `expected`, such as the position of the fault in a list, or "" if there is none. */
export const judge = <A>(definition: Key<A>, value: unknown): Result.Result<A, string> =>
  Result.mapError(
    Schema.decodeUnknownResult(definition.schema, { onExcessProperty: "error", reportInput: true })(
      definition.spelled?.(value) ?? value
    ),
    (error) => {
      const first = issuesOf(error)[0]
      if (first !== undefined && first.path.length > 0) return `at ${first.path.join(".")}: ${first.message}`
      return typeof value === "string" ? (unitsOf(definition.unit)?.hint ?? "") : ""
    }
  )
