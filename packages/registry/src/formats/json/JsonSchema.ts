/**
 * A JSON Schema. Each of its uses prepares only what it needs, because a node parses schemas on its event loop.
 */
import { isUtf8 } from "node:buffer"
import {
  type JsonReplacer,
  mayHaveLongNumbers,
  parseExact,
  parseVerbatim,
  stringifyExact
} from "@effectmq/schemas/json/ExactJson"
import { type Json, stableJson } from "@effectmq/schemas/json/StableJson"
import { limits } from "../../limits.js"
import { jsonValueOf } from "../../logical/LogicalValue.js"
import type { DecodeOptions, ParsedSchema, ScalarType, SchemaSource, SchemaText, Shape } from "../../ParsedSchema.js"
import { PayloadError } from "../../PayloadError.js"
import {
  compactJson,
  type Fields,
  fromRoot,
  isDeeper,
  isFields,
  openDecodingRoom,
  largeIntegersOf,
  parseSchemaJson,
  ShapeBuilder,
  tooDeep
} from "../../payloads/values.js"
import { checkMetaSchema } from "./checkMetaSchema.js"
import { checkSupported, ignoresBesideRef, removeBesideRef } from "./drafts.js"
import { pairTwins } from "./ExactNumbers.js"
import { joined, link, listOf, nodeOf, propertiesOf, typesOf } from "./JsonNodes.js"
import { jsonProblems } from "./jsonProblems.js"
import { JsonValidator } from "./JsonValidator.js"

const scalars: Readonly<Record<string, ScalarType>> = { boolean: "boolean", integer: "int64", number: "double", string: "string" }

/** Valid JSON needs two characters for each level, and a search for brackets is much faster than a walk over all bytes. */
const mayBeTooDeep = (text: string): boolean => {
  if (text.length <= 2 * limits.payloadDepthMax) return false
  let left: number = limits.payloadDepthMax
  for (let at = text.indexOf("{"); at >= 0 && left >= 0; at = text.indexOf("{", at + 1)) left--
  for (let at = text.indexOf("["); at >= 0 && left >= 0; at = text.indexOf("[", at + 1)) left--
  return left < 0
}

const shapeOf = (schema: unknown, builder: ShapeBuilder, isBranch = false): Shape => {
  // In the encoder's thread, where the size of the schema is bound enough.
  const node = joined(nodeOf(schema), () => {})
  const branches = listOf(node["anyOf"] ?? node["oneOf"]).filter((branch) => typesOf(nodeOf(branch))?.join() !== "null")
  if (branches.length === 1 && !isBranch && node["type"] === undefined) return shapeOf(branches[0], builder, true)
  const properties = Object.entries(propertiesOf(node))
  const types = typesOf(node)?.filter((type) => type !== "null") ?? (properties.length > 0 ? ["object"] : [])
  const type = types.length === 1 ? types[0] : ""
  if (type === "object")
    return builder.struct(node, () => properties.map(([name, one]) => ({ name, shape: shapeOf(one, builder) })))
  if (type === "array" && node["prefixItems"] === undefined) return builder.list(node, () => shapeOf(node["items"], builder))
  return { type: Object.hasOwn(scalars, type) ? scalars[type] : "json" }
}

const bytesAsBase64: JsonReplacer = {
  replace: (given, depth) => {
    const value = jsonValueOf(given)
    if (depth > limits.payloadDepthMax) throw tooDeep()
    if (typeof value === "number" && !Number.isFinite(value)) throw new PayloadError(`JSON cannot represent ${value}`)
    if (value instanceof Uint8Array) return Buffer.from(value).toString("base64")
    return isFields(value) && typeof value["toJSON"] === "function" ? value["toJSON"]() : value
  }
}

export class JsonSchema implements ParsedSchema {
  readonly type = "JSON"
  private readonly source: string
  private readonly root: unknown
  private readonly dependencies: ReadonlyMap<string, unknown>
  private readonly twins = new Map<unknown, Fields>()
  private validator: JsonValidator | undefined
  private isLinked = false

  constructor({ dependencies, schema }: SchemaSource) {
    this.root = parseSchemaJson(schema)
    this.dependencies = new Map(dependencies.map(({ name, schema }) => [name, parseSchemaJson(schema)]))
    this.source = schema
    const documents = [
      [schema, this.root] as const,
      ...dependencies.map((one) => [one.schema, this.dependencies.get(one.name)] as const)
    ]
    for (const [text, rounded] of documents) if (mayHaveLongNumbers(text)) pairTwins(rounded, parseExact(text), this.twins)
  }

  get text(): SchemaText {
    return { schema: compactJson(this.source) }
  }

  normalText(): SchemaText {
    return largeIntegersOf(this.source) === "" ? { schema: this.identity() } : this.text
  }

  identity(): string {
    return stableJson(JSON.parse(this.source) as Json) + largeIntegersOf(this.source)
  }

  verify(): void {
    checkMetaSchema(this.root)
    checkSupported(this.root, this.dependencies.values())
    new JsonValidator(this.root, this.dependencies, this.twins).compileAll()
  }

  decode(payload: Buffer, start: number, _isFramed?: boolean, options?: DecodeOptions): unknown {
    const size = payload.length - start
    // Node has a shorter way for the default encoding.
    const text = payload.toString(undefined, start)
    if (mayBeTooDeep(text) && isDeeper(payload, start, limits.payloadDepthMax)) throw tooDeep()
    if (text.includes("\ufffd") && !isUtf8(payload.subarray(start))) throw new PayloadError("the payload is not UTF-8")
    openDecodingRoom()?.takeJson(text, options?.hasLogicalValues === true || options?.isExact === true)
    let value: unknown
    try {
      value = JSON.parse(text)
    } catch {
      throw new PayloadError("the payload is not JSON")
    }
    this.validator ??= new JsonValidator(this.root, this.dependencies, this.twins)
    this.validator.validate(value, size, text)
    if (options?.hasLogicalValues === true) return parseVerbatim(text)
    return options?.isExact === true && mayHaveLongNumbers(text) ? parseExact(text) : value
  }

  encode(value: unknown): Buffer {
    const payload = Buffer.from(stringifyExact(value, bytesAsBase64))
    this.decode(payload, 0)
    return payload
  }

  shape(): Shape {
    return shapeOf(this.linkedRoot(), new ShapeBuilder())
  }

  problemsReading(writer: JsonSchema, isStrict: boolean): ReadonlyArray<string> {
    return [...new Set(fromRoot(jsonProblems(this.linkedRoot(), writer.linkedRoot(), isStrict)))]
  }

  /** The root, prepared for the functions of `JsonNodes`. */
  private linkedRoot(): unknown {
    if (!this.isLinked) {
      const hasBareRefs = ignoresBesideRef(this.root)
      if (hasBareRefs) removeBesideRef([this.root, ...this.dependencies.values()])
      link(this.root, this.dependencies, hasBareRefs)
      this.isLinked = true
    }
    return this.root
  }
}
