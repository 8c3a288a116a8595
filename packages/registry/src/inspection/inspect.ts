/**
 * The costly work on schemas, as calls and answers of plain data, so that `inspectorThread` can do it. Throws `InvalidSchema`.
 */
import { createHash } from "node:crypto"
import { Cache } from "@effectmq/runtime/caches/Cache"
import type { Compatibility } from "@effectmq/schemas/metadata/Registry"
import { threadShares } from "@effectmq/runtime/memory/threadShares"
import { limits } from "../limits.js"
import { InvalidSchema, type ParsedSchema, type SchemaSource, type SchemaText } from "../ParsedSchema.js"
import { parseSchema } from "../formats/parseSchema.js"
import { type ShownValue, shownValue } from "../payloads/shownValue.js"
import { Comparison } from "../payloads/values.js"

export interface EarlierVersion {
  readonly version: number
  readonly source: SchemaSource
}

interface Comparing {
  readonly earlier: ReadonlyArray<EarlierVersion>
  readonly compatibility: Compatibility
  readonly isStrict: boolean
  /** Of the same check, in the calls before. */
  readonly stepsBefore: number
}

const problemsMax = 20

export const lengthOf = ({ dependencies, schema }: SchemaSource): number =>
  dependencies.reduce((sum, one) => sum + one.schema.length, schema.length)

export const tooManyVersions = (version: number): InvalidSchema =>
  new InvalidSchema(
    `too many versions to compare (stopped at version ${version}): delete old ones, or set a compatibility that is not transitive`
  )

/** An estimate of the memory of the parsed schema. */
export const parsedBytesOf = (source: SchemaSource): number => 8 * Math.max(lengthOf(source), 1000)

/** Schemas stay parsed for the next comparison. */
const parsedByHash = new Cache<string, ParsedSchema>({ bytesMax: () => Math.min(25 * 1024 * 1024, threadShares.decoding / 2) })

const parsedOf = (source: SchemaSource): ParsedSchema => {
  const hash = createHash("sha256").update(JSON.stringify(source)).digest("base64")
  const parsed = parsedByHash.get(hash) ?? parseSchema(source)
  parsedByHash.set(hash, parsed, parsedBytesOf(source))
  return parsed
}

export const inspections = {
  describe: (source: SchemaSource, isNormalized: boolean): { readonly text: SchemaText; readonly identity: string } => {
    const parsed = parseSchema(source, true)
    return { text: isNormalized ? parsed.normalText() : parsed.text, identity: parsed.identity() }
  },

  verify: (source: SchemaSource): void => void parseSchema(source, true).verify?.(),

  serialize: (source: SchemaSource): string | undefined => parsedOf(source).serialized?.(),

  show: (source: SchemaSource, payload: Uint8Array, start: number, isFramed: boolean, message: string | undefined): ShownValue =>
    shownValue(() => parsedOf(source), Buffer.from(payload.buffer, payload.byteOffset, payload.length), start, isFramed, message),

  /** Throws if the schema has no such message. */
  findMessage: (source: SchemaSource, message: string): void => {
    const parsed = parsedOf(source)
    if (parsed.messageName === undefined) throw new InvalidSchema("only a Protobuf schema has messages")
    try {
      parsed.messageName(message)
    } catch (error) {
      throw new InvalidSchema((error as Error).message)
    }
  },

  compareBare: (reader: SchemaSource, writer: SchemaSource, message: string | undefined): ReadonlyArray<string> =>
    reader.type === writer.type
      ? (parsedOf(reader).problemsReadingBare?.(parsedOf(writer), message) ?? [])
      : [`/: ${writer.type} cannot be read as ${reader.type}`],

  /** The problems with the first version that has any. */
  compare: (source: SchemaSource, { compatibility, earlier, isStrict, stepsBefore }: Comparing) => {
    const parsed = parsedOf(source)
    const from = Comparison.stepsTaken - stepsBefore
    const answer = (problems: ReadonlyArray<string>) => ({ problems, steps: Comparison.stepsTaken - from })
    for (const { source: written, version } of earlier) {
      if (Comparison.stepsTaken - from > limits.checkStepsMax) throw tooManyVersions(version)
      if (written.type !== parsed.type) return answer([`version ${version} is of type ${written.type}, not ${parsed.type}`])
      const old = parsedOf(written)
      const backward = compatibility.startsWith("FORWARD") ? [] : parsed.problemsReading(old, isStrict)
      const forward = compatibility.startsWith("BACKWARD") ? [] : old.problemsReading(parsed, isStrict)
      const problems = [
        ...backward.map((problem) => `the new schema cannot read version ${version}: ${problem}`),
        ...forward.map((problem) => `version ${version} cannot read the new schema: ${problem}`)
      ]
      if (problems.length > 0) return answer(problems.slice(0, problemsMax))
    }
    return answer([])
  }
}

export type Inspections = typeof inspections

export type InspectionAnswer = { readonly result: unknown } | { readonly invalid: string } | { readonly defect: string }

export const answerTo = (name: keyof Inspections, given: ReadonlyArray<unknown>): InspectionAnswer => {
  try {
    return { result: Reflect.apply(inspections[name], undefined, given) }
  } catch (error) {
    return error instanceof InvalidSchema ? { invalid: error.message } : { defect: String(error) }
  }
}
