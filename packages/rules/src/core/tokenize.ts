/**
 * The words of a rule's SQL.
 */
import { fail } from "./Values.js"

export interface Token {
  /** `text`: in single quotes. `quoted`: in double quotes. */
  readonly kind: "word" | "number" | "text" | "quoted" | "symbol" | "end"
  /** Without quotes. */
  readonly value: string
  readonly start: number
  readonly end: number
}

const patterns = [
  ["blank", /\s+|--[^\n]*/y],
  ["word", /[\p{L}_][\p{L}\p{N}_]*/uy],
  ["number", /\d+(\.\d+)?([eE][+-]?\d+)?/y],
  ["text", /'([^']|'')*'/y],
  ["quoted", /"([^"]|"")*"/y],
  ["symbol", /<>|!=|<=|>=|=~|\.\.|[-+*/=<>(),.[\];]/y]
] as const

export const failAt = (sql: string, at: number, message: string): never => {
  const lines = sql.slice(0, at).split("\n")
  return fail(`line ${lines.length}, column ${(lines.at(-1) as string).length + 1}: ${message}`)
}

export const tokenize = (sql: string): ReadonlyArray<Token> => {
  const tokens: Array<Token> = []
  for (let start = 0; start < sql.length;) {
    const found = patterns.find(([, pattern]) => {
      pattern.lastIndex = start
      return pattern.test(sql)
    })
    const first = sql[start]
    if (found === undefined) return failAt(sql, start, /['"]/.test(first) ? "the quote is not closed" : `unexpected ${first}`)
    const [kind, { lastIndex: end }] = found
    const isQuoted = kind === "text" || kind === "quoted"
    const value = isQuoted ? sql.slice(start + 1, end - 1).replaceAll(first + first, first) : sql.slice(start, end)
    if (kind !== "blank") tokens.push({ kind, value, start, end })
    start = end
  }
  return [...tokens, { kind: "end", value: "", start: sql.length, end: sql.length }]
}
