/**
 * What the three formats share in handling JSON text and decoded values.
 */
import { DecodingRoom } from "@effectmq/runtime/memory/DecodingRoom"
import { isFields } from "@effectmq/schemas/json/ExactJson"
import { limits } from "../limits.js"
import { InvalidSchema, type Shape, type ShapeField } from "../ParsedSchema.js"
import { PayloadError } from "../PayloadError.js"

export { isFields }
export type Fields = Record<string, unknown>

export const own = (fields: Fields, key: string): unknown => (Object.hasOwn(fields, key) ? fields[key] : undefined)

/** Assigning to `__proto__` would set the prototype. */
export const setOwn = (fields: Fields, key: string, value: unknown): void => {
  if (key === "__proto__") Object.defineProperty(fields, key, { value, enumerable: true, writable: true, configurable: true })
  else fields[key] = value
}

export const expected = (what: string): PayloadError => new PayloadError(`must be ${what}`)

export const tooDeep = (): PayloadError => new PayloadError(`is nested deeper than ${limits.payloadDepthMax} levels`)

export const isInteger = (value: unknown, bits: 32 | 64, isSigned = true): value is number | bigint => {
  if (typeof value !== "bigint" && !Number.isSafeInteger(value)) return false
  const big = BigInt(value as number)
  return (isSigned ? BigInt.asIntN(bits, big) : BigInt.asUintN(bits, big)) === big
}

/** Text counts as its UTF-8. */
export const bytesOf = (value: unknown): Uint8Array => {
  if (value instanceof Uint8Array) return value
  if (typeof value === "string") return Buffer.from(value)
  throw expected("bytes")
}

/** Whether JSON text nests more than `depthMax` objects and arrays. */
export const isDeeper = (bytes: Uint8Array, start: number, depthMax: number): boolean => {
  let depth = 0
  for (let at = start; at < bytes.length; at++) {
    const byte = bytes[at]
    if (byte === 0x22) {
      for (at++; at < bytes.length && bytes[at] !== 0x22; at++) if (bytes[at] === 0x5c) at++
    } else if ((byte | 0x20) === 0x7b) {
      if (++depth > depthMax) return true
    } else if ((byte | 0x20) === 0x7d) depth--
  }
  return false
}

export const schemaTooDeep = (): InvalidSchema => new InvalidSchema(`a schema has at most ${limits.schemaDepthMax} levels`)

export const checkNameLength = (name: string): void => {
  if (name.length > limits.nameLengthMax) throw new InvalidSchema(`a full name has at most ${limits.nameLengthMax} characters`)
}

/** The payload may well fit its schema, but this node cannot decode it. */
export class NoRoomToDecode extends PayloadError {}

const refusePayload = (message: string): never => {
  throw new NoRoomToDecode(message)
}

export const openDecodingRoom = (): DecodingRoom | undefined => DecodingRoom.open(refusePayload)

/** What is left of the work that one payload may cause. */
export class Steps {
  /** By all payloads so far, so that a caller can tell what one of them has cost. */
  static total = 0

  constructor(
    public left: number,
    private readonly refusal: string
  ) {}

  take(count: number): void {
    Steps.total += count
    if ((this.left -= count) < 0) throw new PayloadError(this.refusal)
  }
}

export const parseSchemaJson = (text: string): unknown => {
  if (isDeeper(Buffer.from(text), 0, limits.schemaDepthMax)) throw schemaTooDeep()
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new InvalidSchema(`the schema is not valid JSON: ${(error as Error).message}`)
  }
}

/** Valid JSON without its white space. Parsing and writing it would round large integers. */
export const compactJson = (text: string): string => text.replace(/("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g, "$1")

/** The integers that a number may round, for a schema's identity. */
export const largeIntegersOf = (text: string): string => (text.match(/\d{16,}/g) ?? []).sort().join()

/** Keeps a shape finite: what is recursive, or past a thousand parts, is JSON. */
export class ShapeBuilder {
  private left = 1000
  private readonly open = new Set<unknown>()

  struct(node: unknown, fieldsOf: () => ReadonlyArray<ShapeField>): Shape {
    return this.nested(node, () => {
      const fields = fieldsOf()
      this.left -= fields.length
      return fields.length === 0 ? { type: "json" } : { type: "struct", fields }
    })
  }

  list(node: unknown, itemOf: () => Shape): Shape {
    return this.nested(node, () => ({ type: "list", item: itemOf() }))
  }

  private nested(node: unknown, make: () => Shape): Shape {
    if (this.open.has(node) || this.open.size >= 12 || this.left-- <= 0) return { type: "json" }
    this.open.add(node)
    const shape = make()
    this.open.delete(node)
    return shape
  }
}

/** The state of one comparison of a reader's schema with a writer's: each pair of nodes is compared once, in bounded steps. */
export class Comparison<Node extends object> {
  /** Of all comparisons so far. They are synchronous, so a difference is the work of those in between. */
  static stepsTaken = 0
  private steps = 0
  private depth = 0
  private readonly known = new Map<Node, Map<Node, ReadonlyArray<string>>>()

  /** For work that grows with a node's members. */
  take(steps: number): void {
    Comparison.stepsTaken += steps
    if ((this.steps += steps) > limits.comparisonStepsMax || this.depth > 5 * limits.schemaDepthMax) {
      throw new InvalidSchema("the schemas are too complex to compare: set the compatibility NONE")
    }
  }

  /** Problems are `path: reason`, the path relative to these nodes. A pair that is being compared further up has none. */
  of(reader: Node, writer: Node, compare: () => ReadonlyArray<string>): ReadonlyArray<string> {
    this.take(1)
    const byWriter = this.known.get(reader) ?? new Map<Node, ReadonlyArray<string>>()
    this.known.set(reader, byWriter)
    const known = byWriter.get(writer)
    if (known !== undefined) return known
    byWriter.set(writer, [])
    this.depth++
    const problems = compare().slice(0, 20)
    this.depth--
    byWriter.set(writer, problems)
    return problems
  }
}

export const problem = (reason: string): ReadonlyArray<string> => [`: ${reason.slice(0, 1200)}`]

export const below = (key: string, problems: ReadonlyArray<string>): ReadonlyArray<string> =>
  problems.map((one) => `/${key.slice(0, 200)}${one}`)

export const fromRoot = (problems: ReadonlyArray<string>): ReadonlyArray<string> =>
  problems.map((one) => (one.startsWith(":") ? `/${one}` : one))
