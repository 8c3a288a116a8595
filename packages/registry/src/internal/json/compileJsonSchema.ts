/**
 * Compiles a JSON Schema with ajv so that no schema or payload can hold the event loop: patterns match in linear time, `uniqueItems`
 * hashes, and references are counted. Formats and unknown keywords are annotations. Nothing is ever fetched.
 */
import { type Json, stableJson } from "@effectmq/schemas/metadata/StableJson"
import type { Ajv, AnySchema, CodeKeywordDefinition, ErrorObject, Options } from "ajv"
import { payloadStepsMax } from "../../limits.js"
import { InvalidSchema } from "../../ParsedSchema.js"
import { PayloadError } from "../../PayloadError.js"
import * as libraries from "../schemaLibraries.js"
import { isFields } from "../values.js"

/** Throws `PayloadError`. */
export type Validate = (value: unknown, sizeBytes: number) => void

type AjvClass = new (options: Options) => Ajv

/** Without `$schema` it is draft 7, as for Confluent's registry. */
const classOf = (schema: unknown): AjvClass => {
  const draft = isFields(schema) && typeof schema["$schema"] === "string" ? schema["$schema"] : ""
  if (draft.includes("draft-04")) return libraries.ajv04()
  if (draft.includes("2019-09")) return libraries.ajv2019()
  return draft.includes("2020-12") ? libraries.ajv2020() : libraries.ajv().Ajv
}

const common: Options = { strict: false, logger: false, validateFormats: false }

const checkers = new Map<AjvClass, Ajv>()

const checkAgainstDraft = (Class: AjvClass, schema: unknown): void => {
  if (typeof schema === "boolean") return
  if (!isFields(schema)) throw new InvalidSchema("a JSON Schema is an object or a boolean")
  const checker = checkers.get(Class) ?? withLinearUniqueItems(new Class(common))
  checkers.set(Class, checker)
  const { $schema: _, ...rest } = schema
  if (checker.validateSchema(rest) !== true) throw new InvalidSchema(checker.errorsText(checker.errors, { dataVar: "schema" }))
}

const linearRegExp = Object.assign(
  (pattern: string) => {
    const { RE2JS } = libraries.re2()
    try {
      const compiled = RE2JS.compile(RE2JS.translateRegExp(pattern))
      // ajv tells patterns apart by `toString`.
      return { test: (text: string) => compiled.test(text), toString: () => pattern }
    } catch (error) {
      throw new InvalidSchema(`the pattern ${pattern} is not supported (no lookaround or backreferences): ${String(error)}`)
    }
  },
  { code: "re2" }
)

const keyOf = (item: unknown): string =>
  typeof item === "number" ? String(item) : typeof item === "object" ? stableJson(item as Json) : JSON.stringify(item)

const withLinearUniqueItems = (ajv: Ajv): Ajv =>
  ajv.removeKeyword("uniqueItems").addKeyword({
    keyword: "uniqueItems",
    type: "array",
    errors: false,
    error: { message: "must NOT have duplicate items" },
    validate: (isUnique: unknown, items: ReadonlyArray<unknown>) =>
      isUnique !== true || new Set(items.map(keyOf)).size === items.length
  })

const countReferences = (ajv: Ajv, step: () => void): void => {
  const { _ } = libraries.ajv()
  for (const keyword of ["$ref", "$dynamicRef", "$recursiveRef"]) {
    // Each instance has its own copy of a definition.
    const definition = ajv.getKeyword(keyword) as CodeKeywordDefinition | false
    if (definition === false) continue
    const { code } = definition
    definition.code = (context, ruleType) => {
      context.gen.code(_`${context.gen.scopeValue("keyword", { ref: step })}()`)
      code(context, ruleType)
    }
  }
}

/** Of the branches of `anyOf`, the one that got furthest says most. */
const errorOf = (errors: ReadonlyArray<ErrorObject>): PayloadError => {
  const deepest = errors.reduce((best, one) => (one.instancePath.length > best.instancePath.length ? one : best))
  const { instancePath, keyword, message = "is not valid", params } = deepest
  const member: unknown = params["missingProperty"] ?? params["additionalProperty"] ?? params["unevaluatedProperty"]
  if (member === undefined) return new PayloadError(message, instancePath.slice(0, 300))
  return new PayloadError(
    keyword.endsWith("Properties") ? "is not allowed" : "is required",
    `${instancePath}/${member}`.slice(0, 300)
  )
}

/** Throws `InvalidSchema`. */
export const compileJsonSchema = (schema: unknown, dependencies: ReadonlyMap<string, unknown>): Validate => {
  const Class = classOf(schema)
  let steps = 0
  try {
    checkAgainstDraft(Class, schema)
    // Slower, and needed only for a property such as `constructor`, which every object inherits.
    const text = JSON.stringify([schema, ...dependencies.values()])
    const ownProperties = Object.getOwnPropertyNames(Object.prototype).some((name) => text.includes(`"${name}"`))
    const options = { meta: false, validateSchema: false, ownProperties, inlineRefs: 8, code: { regExp: linearRegExp } }
    const ajv = withLinearUniqueItems(new Class({ ...common, ...options }))
    ajv.removeKeyword("id")
    countReferences(ajv, () => {
      if (--steps < 0) throw new PayloadError("checking the payload takes too many steps")
    })
    for (const [name, dependency] of dependencies) ajv.addSchema(dependency as AnySchema, name)
    const validate = ajv.compile(schema as AnySchema)
    if ("$async" in validate) throw new InvalidSchema("$async is not supported")
    return (value, sizeBytes) => {
      steps = payloadStepsMax(sizeBytes)
      let isValid: boolean
      try {
        isValid = validate(value) === true
      } catch (error) {
        // A reference to itself, or a number that is not finite.
        throw error instanceof RangeError ? new PayloadError(`the payload cannot be checked: ${error.message}`) : error
      }
      if (!isValid) throw errorOf(validate.errors ?? [])
    }
  } catch (error) {
    throw error instanceof InvalidSchema ? error : new InvalidSchema((error as Error).message, { cause: error })
  }
}
