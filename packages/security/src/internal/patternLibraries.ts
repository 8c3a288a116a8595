/**
 * The libraries behind `Pattern`, loaded when the first one is matched.
 */
import { createRequire } from "node:module"
import type { AST } from "@eslint-community/regexpp"
import type { RE2JS } from "re2js"

// The bundler takes this line out, and then follows the calls below.
const require = createRequire(import.meta.url)

export const parsePattern = (source: string): AST.Pattern => {
  const { RegExpParser } = require("@eslint-community/regexpp") as typeof import("@eslint-community/regexpp")
  return new RegExpParser().parsePattern(source)
}

/** @throws where RE2 refuses it */
export const compileRe2 = (source: string): RE2JS => (require("re2js") as typeof import("re2js")).RE2JS.compile(source)
