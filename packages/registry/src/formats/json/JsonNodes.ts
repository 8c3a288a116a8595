/**
 * The subschemas of a JSON Schema with `$ref` followed, for comparing schemas and for finding columns.
 */
import { type Fields, isFields, own, setOwn } from "../../payloads/values.js"

export const anything: Fields = {}
export const nothing: Fields = { not: anything }

const annotations = new Set(["$ref", "$schema", "$id", "$defs", "$comment", "definitions", "title", "description", "examples"])

/** Where each object with a `$ref` leads. */
const targets = new WeakMap<Fields, unknown>()
/** Those whose other keywords are ignored. */
const bareRefs = new WeakSet<Fields>()
const flattened = new WeakMap<Fields, Fields>()

const pointedAt = (document: unknown, pointer: string): unknown =>
  pointer
    .split("/")
    .slice(1)
    .map((part) => decodeURIComponent(part).replaceAll("~1", "/").replaceAll("~0", "~"))
    .reduce((node, key) => (typeof node === "object" && node !== null ? own(node as Fields, key) : undefined), document)

/** Notes where the references of the documents lead. Those to anchors stay as text. */
export const link = (root: unknown, dependencies: ReadonlyMap<string, unknown>, hasBareRefs: boolean): void => {
  const documents = new Map(dependencies)
  for (const one of [root, ...dependencies.values()])
    if (isFields(one) && typeof one["$id"] === "string") documents.set(one["$id"], one)
  const visit = (node: unknown, document: unknown): void => {
    if (typeof node !== "object" || node === null) return
    const reference = (node as Fields)["$ref"]
    if (typeof reference === "string") {
      const [name, pointer = ""] = reference.split("#")
      const target = /^(\/|$)/.test(pointer) ? pointedAt(name === "" ? document : documents.get(name), pointer) : undefined
      if (target !== undefined) targets.set(node as Fields, target)
      if (hasBareRefs) bareRefs.add(node as Fields)
    }
    for (const child of Object.values(node)) visit(child, document)
  }
  for (const document of [root, ...dependencies.values()]) visit(document, document)
}

export const targetOf = (node: unknown): unknown => targets.get(node as Fields)

export const listOf = (value: unknown): ReadonlyArray<unknown> => (Array.isArray(value) ? value : [])
export const propertiesOf = ({ properties }: Fields): Fields => (isFields(properties) ? properties : anything)

const assign = (target: Fields, source: Fields): void => {
  for (const key of Object.keys(source)) setOwn(target, key, source[key])
}

/** Accepts at least what all accept: of a keyword that several have, the last counts. `take` is told the work. */
export const merged = (parts: ReadonlyArray<Fields>, take: (steps: number) => void): Fields => {
  const [whole, properties, required]: [Fields, Fields, Set<unknown>] = [{}, {}, new Set()]
  for (const part of parts) {
    take(Object.keys(part).length + Object.keys(propertiesOf(part)).length + listOf(part["required"]).length)
    assign(whole, part)
    assign(properties, propertiesOf(part))
    for (const name of listOf(part["required"])) required.add(name)
  }
  return { ...whole, properties, required: [...required] }
}

/** The subschema as an object; a reference with keywords beside it becomes `allOf`. The same object each time. */
export const nodeOf = (schema: unknown): Fields => {
  let node = schema
  for (let hops = 0; hops < 100 && isFields(node) && targets.has(node); hops++) {
    if (flattened.has(node)) return flattened.get(node) as Fields
    if (!bareRefs.has(node) && Object.keys(node).some((key) => !annotations.has(key))) {
      const { $ref: _, ...rest } = node
      flattened.set(node, { ...rest, allOf: [targets.get(node), ...listOf(rest["allOf"])] })
      return flattened.get(node) as Fields
    }
    node = targets.get(node)
  }
  return isFields(node) ? node : node === false ? nothing : anything
}

const joinedNodes = new WeakMap<Fields, Fields>()

/** With the parts of `allOf` merged into it. */
export const joined = (node: Fields, take: (steps: number) => void, depth = 0): Fields => {
  if (node["allOf"] === undefined) return node
  if (!joinedNodes.has(node)) {
    const { allOf, ...rest } = node
    joinedNodes.set(node, rest)
    try {
      const parts = depth > 50 ? [] : listOf(allOf).map((part) => joined(nodeOf(part), take, depth + 1))
      joinedNodes.set(node, merged([...parts, rest], take))
    } catch (error) {
      joinedNodes.delete(node)
      throw error
    }
  }
  return joinedNodes.get(node) as Fields
}

const typeOfValue = (value: unknown): string =>
  value === null ? "null" : Array.isArray(value) ? "array" : Number.isInteger(value) ? "integer" : typeof value

/** undefined: any value. */
export const valuesOf = (node: Fields): ReadonlyArray<unknown> | undefined =>
  "const" in node ? [node["const"]] : Array.isArray(node["enum"]) ? node["enum"] : undefined

/** undefined: any type. */
export const typesOf = (node: Fields): ReadonlyArray<string> | undefined => {
  const values = valuesOf(node)
  if (values !== undefined) return [...new Set(values.map(typeOfValue))]
  return node["type"] === undefined ? undefined : [node["type"], node["nullable"] === true ? "null" : []].flat().map(String)
}
