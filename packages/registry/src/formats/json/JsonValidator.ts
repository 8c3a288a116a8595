/**
 * Checks values against a JSON Schema. Formats and unknown keywords are annotations.
 *
 * Invariant: no code is generated, and a subschema or a pattern is compiled only when a value first reaches it. Every node builds its
 * validators on the event loop, so building one must cost about as much as parsing its schema.
 */
import { limits } from "../../limits.js"
import { InvalidSchema } from "../../ParsedSchema.js"
import { PayloadError } from "../../PayloadError.js"
import { type Fields, isFields } from "../../payloads/values.js"
import { type Draft, draftOf, ignoresBesideRef } from "./drafts.js"
import { arrayChecks } from "./keywords/arrayChecks.js"
import { logicChecks, withUnevaluated } from "./keywords/logicChecks.js"
import { objectChecks } from "./keywords/objectChecks.js"
import { numberChecks, stringChecks, valueChecks } from "./keywords/valueChecks.js"
import { Pattern } from "./patterns.js"
import { References, type Resource } from "./References.js"
import { type Check, type Compiled, integerBit, type KeywordContext, Subschema, typeNames } from "./Subschema.js"
import { Validation } from "./Validation.js"

const noChecks: Compiled["checksByType"] = typeNames.map(() => [])
const anything: Compiled = { typeBits: integerBit - 1, typeReason: "", checksByType: noChecks }
const nothing: Compiled = { typeBits: 0, typeReason: "boolean schema is false", checksByType: noChecks }

const bitsByType = new Map<unknown, number>([...typeNames, "integer"].map((name, at) => [name, 1 << at]))

/** What a pattern counts as among the subschemas of a new schema. */
const subschemasPerPattern = 10

export class JsonValidator {
  private readonly validation = new Validation()
  private readonly draft: Draft
  private readonly hasBareRefs: boolean
  private readonly references: References
  private readonly subschemas = new Map<unknown, Subschema>()
  private readonly patternsBySource = new Map<string, Pattern>()
  /** The resources that the check has entered, the outermost first. It is kept only for a schema with dynamic anchors. */
  private readonly dynamicScope: Array<Resource> = []
  private readonly root: Subschema

  /** `twins` has the exact counterpart of each subschema, if there are long numbers. */
  constructor(
    schema: unknown,
    dependencies: ReadonlyMap<string, unknown>,
    private readonly twins: ReadonlyMap<unknown, Fields>
  ) {
    this.draft = draftOf(schema)
    this.hasBareRefs = ignoresBesideRef(schema)
    this.references = new References(schema, dependencies, this.draft === "draft-04" ? "id" : "$id", this.hasBareRefs)
    this.root = this.subschemaOf(schema, this.references.root)
  }

  /** `value` is what `JSON.parse` has made of `text`. Throws `PayloadError`. */
  validate(value: unknown, sizeBytes: number, text: string): void {
    const { validation } = this
    validation.begin(value, sizeBytes, text)
    try {
      if (!this.root.check(value, undefined, 0, undefined)) throw validation.error()
    } catch (error) {
      this.dynamicScope.length = 0
      // The schema refers to itself without descending into the value.
      throw error instanceof RangeError ? new PayloadError(`the payload cannot be checked: ${error.message}`) : error
    } finally {
      validation.numbers.end()
    }
  }

  /** Compiles all that a value could reach. Throws `InvalidSchema` for a fault in it, or if it is too large for a new schema. */
  compileAll(): void {
    const { patternsBySource, subschemas } = this
    for (const subschema of subschemas.values()) subschema.prepare()
    let instructions = 0
    for (const pattern of patternsBySource.values()) instructions += pattern.verify(limits.patternInstructionsMax - instructions)
    if (subschemas.size + subschemasPerPattern * patternsBySource.size > limits.keywordsMax) {
      throw new InvalidSchema(`a schema has at most ${limits.keywordsMax} keywords and subschemas, with those of its references`)
    }
  }

  private subschemaOf(schema: unknown, outer: Resource): Subschema {
    let subschema = this.subschemas.get(schema)
    if (subschema === undefined) {
      const compile = () =>
        isFields(schema) ? this.compile(schema, this.references.resourceOf(schema, outer)) : schema === false ? nothing : anything
      subschema = new Subschema(this.validation, compile)
      this.subschemas.set(schema, subschema)
    }
    return subschema
  }

  private readonly patternOf = (source: string): Pattern => {
    const pattern = this.patternsBySource.get(source) ?? new Pattern(source, this.validation.steps, this.validation.patternSteps)
    this.patternsBySource.set(source, pattern)
    return pattern
  }

  private compile(given: Fields, resource: Resource): Compiled {
    const node = this.hasBareRefs && typeof given["$ref"] === "string" ? { $ref: given["$ref"] } : given
    const context: KeywordContext = {
      node,
      exactNode: this.twins.get(node) ?? node,
      draft: this.draft,
      validation: this.validation,
      subschema: (schema) => this.subschemaOf(schema, resource),
      pattern: this.patternOf
    }
    const common = [...this.referenceChecks(node, resource), ...valueChecks(context), ...logicChecks(context)]
    const withCommon = <A>(own: ReadonlyArray<Check<A>>) => (own.length === 0 ? common : common.concat(own as Array<Check>))
    const checksByType = [
      common,
      common,
      withCommon(numberChecks(context)),
      withCommon(stringChecks(context)),
      withUnevaluated(context, "unevaluatedItems", withCommon(arrayChecks(context))),
      withUnevaluated(context, "unevaluatedProperties", withCommon(objectChecks(context)))
    ]
    const { nullable, type = typeNames } = node
    // `nullable` is OpenAPI's keyword.
    const types: ReadonlyArray<unknown> = Array.isArray(type) ? type : [type]
    return {
      typeBits: types.reduce((bits: number, one) => bits | (bitsByType.get(one) ?? 0), nullable === true ? 1 : 0),
      typeReason: types === typeNames ? "" : `must be ${types.join()}`,
      checksByType: this.references.hasDynamicAnchors
        ? checksByType.map((checks) => [this.inScope(resource, checks)])
        : checksByType
    }
  }

  private inScope(resource: Resource, checks: ReadonlyArray<Check>): Check {
    const { dynamicScope, validation } = this
    return (value, parent, key, evaluated) => {
      const isEntered = dynamicScope.at(-1) !== resource
      if (isEntered) dynamicScope.push(resource)
      validation.steps.take(checks.length)
      const isValid = checks.every((check) => check(value, parent, key, evaluated))
      if (isEntered) dynamicScope.pop()
      return isValid
    }
  }

  private referenceChecks(node: Fields, from: Resource): Array<Check> {
    const checks: Array<Check> = []
    for (const keyword of this.draft.startsWith("draft-") ? ["$ref"] : ["$ref", "$dynamicRef", "$recursiveRef"]) {
      const reference = node[keyword]
      if (typeof reference !== "string") continue
      const { dynamicAnchor, resource, schema } = this.references.resolve(reference, from)
      const target = this.subschemaOf(schema, resource)
      checks.push(
        keyword === "$ref" || dynamicAnchor === undefined
          ? (value, parent, key, evaluated) => target.check(value, parent, key, evaluated)
          : (value, parent, key, evaluated) => (this.outermost(dynamicAnchor) ?? target).check(value, parent, key, evaluated)
      )
    }
    return checks
  }

  /** [Core 2020-12, 8.2.3.2] */
  private outermost(anchor: string): Subschema | undefined {
    this.validation.steps.take(this.dynamicScope.length)
    const resource = this.dynamicScope.find(({ dynamicAnchors }) => dynamicAnchors.has(anchor))
    return resource && this.subschemaOf(resource.dynamicAnchors.get(anchor), resource)
  }
}
