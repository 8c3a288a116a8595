/**
 * What a consumer subscribes to. As text, which travels between nodes: `TAG:a || b`, `SQL92:price > 5`, or empty for all.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"
import type { Properties } from "./Message.js"
import { refuse } from "./Refusal.js"
import { compileSql } from "./Sql92.js"

export type Filter = (properties: Properties) => boolean

const lengthMax = 16 * 1024
const filtersByText = new Cache<string, Filter>({ bytesMax: 16 * 1024 * 1024 })

const compile = (text: string): Filter => {
  const expression = text.slice(text.indexOf(":") + 1)
  if (text.startsWith("SQL92:")) return compileSql(expression)
  const tags = new Set(expression.split("||").map((tag) => tag.trim()))
  tags.delete("")
  if (tags.size === 0) refuse("filter", "a tag filter needs a tag or *")
  return (properties) => tags.has(properties.get("TAGS") ?? "")
}

/** undefined: everything matches. */
export const filterOf = (text: string): Filter | undefined => {
  if (text === "") return undefined
  const known = filtersByText.get(text)
  if (known !== undefined) return known
  const filter = compile(text)
  filtersByText.set(text, filter, 16 * text.length)
  return filter
}

/** Refuses what `filterOf` could not compile. */
export const filterText = (type: string, expression: string): string => {
  if (type !== "TAG" && type !== "SQL92") refuse("filter", `unknown filter type ${type}`)
  if (expression.length > lengthMax) refuse("filter", `a filter has at most ${lengthMax} characters`)
  const text = type === "TAG" && ["", "*"].includes(expression.trim()) ? "" : `${type}:${expression}`
  filterOf(text)
  return text
}
