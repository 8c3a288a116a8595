/**
 * The drafts of JSON Schema: which one a schema follows, where its subschemas are, and which features a new schema may not use.
 */
import { InvalidSchema } from "../../ParsedSchema.js"
import { type Fields, isFields } from "../../payloads/values.js"

export type Draft = "draft-04" | "draft-07" | "2019-09" | "2020-12"

const metaSchemaOf = (schema: unknown): string =>
  isFields(schema) && typeof schema["$schema"] === "string" ? schema["$schema"] : ""

/** Without `$schema` it is draft 7, as for Confluent's registry. Draft 6 is a subset of that. */
export const draftOf = (schema: unknown): Draft =>
  (["draft-04", "2019-09", "2020-12"] as const).find((draft) => metaSchemaOf(schema).includes(draft)) ?? "draft-07"

/**
 * Up to draft 7, the keywords beside `$ref` are ignored [Core draft 7, 8.3]. A schema with `$defs` is written in the style of the later
 * drafts, whatever it declares: Effect and Pydantic put constraints beside `$ref` there, and mean them.
 */
export const ignoresBesideRef = (schema: unknown): boolean =>
  draftOf(schema).startsWith("draft-") && !(isFields(schema) && "$defs" in schema)

const among = (keywords: string): ReadonlySet<string> => new Set(keywords.split(" "))
const haveNames = among("properties patternProperties definitions $defs dependencies dependentSchemas")
const haveValues = among("const enum default examples dependentRequired")

/** The subschemas directly below a node. Unknown keywords are searched too, since a reference can point into them. */
export const childrenOf = (node: Fields): ReadonlyArray<unknown> => {
  const children: Array<unknown> = []
  for (const keyword of Object.keys(node)) {
    const value = node[keyword]
    if (typeof value !== "object" || haveValues.has(keyword)) continue
    const isList = Array.isArray(value) || (haveNames.has(keyword) && value !== null)
    for (const child of isList ? Object.values(value) : [value]) children.push(child)
  }
  return children
}

/** The documents and all their subschemas. */
const subschemasOf = (documents: ReadonlyArray<unknown>): ReadonlyArray<Fields> => {
  const nodes = documents.filter(isFields)
  for (const node of nodes) for (const child of childrenOf(node)) if (isFields(child)) nodes.push(child)
  return nodes
}

/** Removes the types beside `$ref`, so that a comparison does not rely on them where it cannot follow the reference. */
export const removeBesideRef = (documents: ReadonlyArray<unknown>): void => {
  for (const node of subschemasOf(documents)) {
    if (typeof node["$ref"] === "string") for (const keyword of ["type", "nullable"]) delete node[keyword]
  }
}

/** Throws `InvalidSchema` for a new schema whose versions could not be compared, or whose keywords have an unknown meaning. */
export const checkSupported = (root: unknown, dependencies: Iterable<unknown>): void => {
  const metaSchema = metaSchemaOf(root)
  if (!/^(https?:\/\/json-schema\.org\/(draft-0[467]\/|draft\/(2019-09|2020-12)\/)?schema#?)?$/.test(metaSchema)) {
    throw new InvalidSchema(`the meta-schema ${metaSchema} is not supported: use draft 4, 6, 7, 2019-09 or 2020-12`)
  }
  if (isFields(root) && root["$async"] === true) throw new InvalidSchema("$async is not supported")
  const used = new Set<string>()
  for (const node of subschemasOf([root, ...dependencies])) {
    for (const [keyword, value] of Object.entries(node)) {
      used.add(keyword)
      if (haveNames.has(keyword) && isFields(value) && Object.hasOwn(value, "__proto__")) {
        throw new InvalidSchema("a property named __proto__ is not supported")
      }
    }
  }
  if (draftOf(root).startsWith("draft-")) return
  const dynamic = ["$dynamicRef", "$recursiveRef"].find((keyword) => used.has(keyword))
  if (dynamic !== undefined) throw new InvalidSchema(`${dynamic} is not supported: use $ref`)
}
