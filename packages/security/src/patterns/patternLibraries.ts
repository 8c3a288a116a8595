/**
 * The libraries behind `Pattern`, loaded when the first one is matched.
 */
import { createRequire } from "node:module"
import type { AST } from "@eslint-community/regexpp"
import type { RE2JS } from "re2js"

// The bundler replaces this line, and puts the libraries named below into a file of their own.
const load = createRequire(import.meta.url)

export const parsePattern = (source: string): AST.Pattern => {
  const { RegExpParser } = load("@eslint-community/regexpp") as typeof import("@eslint-community/regexpp")
  return new RegExpParser().parsePattern(source)
}

/** @throws where RE2 refuses it */
export const compileRe2 = (source: string): RE2JS => (load("re2js") as typeof import("re2js")).RE2JS.compile(source)
