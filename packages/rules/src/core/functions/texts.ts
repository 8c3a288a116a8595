/**
 * Functions of text. Regular expressions are RE2's, which match in linear time.
 */
import { foldedRangesIn } from "@effectmq/registry/limits"
import { Decimal } from "@effectmq/registry/logical/Decimal"
import { LeastRecent } from "@effectmq/runtime/caches/LeastRecent"
import { expandsTooFar, expansionProblem } from "@effectmq/security/patterns/PatternSize"
import { RE2JS } from "re2js"
import { type Builtins, builtin, type Frame, unary } from "../Frame.js"
import { asArray, asBigInt, asInteger, asNumber, asText, fail, operandOf, toText } from "../Values.js"
import { isNativeSearchSafe, searchText } from "./searchText.js"

/** Compiling is charged to the budget of a message, so patterns are not dropped when they are idle or memory is short. */
const patternsBySource = new LeastRecent<RE2JS>(() => 64 * 1024 * 1024)
/** Counting each pattern with at least this size keeps fewer than 256 of them. */
const patternBytesMin = 256 * 1024
const patternLengthMax = 1024

const matcherOf = (pattern: unknown, text: string, frame: Frame) => {
  const source = asText(pattern)
  let compiled = patternsBySource.get(source)
  if (compiled === undefined) {
    if (source.length > patternLengthMax) fail(`a pattern has at most ${patternLengthMax} characters`)
    frame.charge(10_000 + 100_000 * foldedRangesIn(source))
    if (expandsTooFar(source)) fail(`a pattern is refused: ${expansionProblem}`)
    compiled = RE2JS.compile(source)
    frame.charge(10 * compiled.programSize())
    patternsBySource.set(source, compiled, Math.max(patternBytesMin, 128 * compiled.programSize()))
  }
  frame.charge(text.length * (4 + (compiled.programSize() >> 4)))
  return compiled.matcher(text)
}

/** In the replacement, `&` is the match and `\1` a group. */
const regexReplace = builtin(3, 3, ([given, pattern, replacement], frame) => {
  const text = asText(given)
  const matcher = matcherOf(pattern, text, frame)
  const group = (found: string) =>
    found === "&" ? matcher.group(0) : /\d/.test(found) ? matcher.group(Number(found[1])) : found[1]
  const template = asText(replacement)
  let [result, at] = ["", 0]
  while (matcher.find()) {
    // Each search may read to the end.
    frame.charge(16 + ((text.length - at + template.length) >> 4))
    const inserted = template.replace(/&|\\[\d&\\]/g, (found) => {
      const part = group(found) ?? ""
      frame.charge(2 + (part.length >> 4))
      return part
    })
    result += text.slice(at, matcher.start()) + inserted
    at = matcher.end()
  }
  return result + text.slice(at)
})

/** `where`: all, leading or trailing. */
const cut = (text: string, separator: string, where: unknown, frame: Frame): Array<string> => {
  if (separator === "") return [text]
  if (where !== "all" && where !== "leading" && where !== "trailing") return fail("the option is all, leading or trailing")
  if (!isNativeSearchSafe(text, separator)) {
    const starts = searchText(text, separator, where, frame)
    frame.charge(starts.length)
    return [-separator.length, ...starts].map((start, at) => text.slice(start + separator.length, starts[at]))
  }
  if (where === "all") {
    frame.charge(text.length >> 2)
    return text.split(separator)
  }
  const at = where === "leading" ? text.indexOf(separator) : text.lastIndexOf(separator)
  return at < 0 ? [text] : [text.slice(0, at), text.slice(at + separator.length)]
}

const charactersOf = (value: unknown, frame: Frame): Array<string> => {
  frame.charge(asText(value).length >> 2)
  return [...asText(value)]
}

const joined = (parts: ReadonlyArray<string>, separator: string, frame: Frame): string => {
  frame.charge(Math.floor((parts.length * separator.length) / 16))
  for (const part of parts) frame.chargeFor(part)
  return parts.join(separator)
}

const characterByEscape = new Map(Array.from("ntrbfva'\"\\?", (code, at) => [code, "\n\t\r\b\f\v\x07'\"\\?"[at]]))

const unescaped = (code: string, frame: Frame): string => {
  frame.charge(2)
  if (code.length > 1) return String.fromCodePoint(Number.parseInt(code.slice(1), 16))
  return characterByEscape.get(code) ?? fail(`\\${code} is not an escape sequence`)
}

/** The control sequences of Erlang's `io:format` that `sprintf` has. A format with any other is refused. */
export const sprintfSyntax = /^([^~]|~[~nspwbB])*$/

/** Takes its value from the front of `values`. */
const formatted = (control: string, values: Array<unknown>, frame: Frame): string => {
  frame.charge(2)
  if (control === "~" || control === "n") return control === "n" ? "\n" : "~"
  if (!sprintfSyntax.test(`~${control}`)) fail("the control sequences are ~s, ~p, ~w, ~b, ~n and ~~")
  if (values.length === 0) fail("the format has too many control sequences")
  const value = values.shift()
  if (control === "s") {
    frame.chargeFor(value)
    return asText(value)
  }
  const operand = operandOf(value)
  if (control.toLowerCase() === "b") {
    if (operand instanceof Decimal) return String(asBigInt(operand))
    asInteger(operand)
  } else if (typeof operand !== "boolean") asNumber(operand)
  return toText(operand, frame)
}

const ofText = (change: (text: string) => unknown) => unary((value) => change(asText(value)))

export const textFunctions: Builtins = {
  lower: ofText((text) => text.toLowerCase()),
  upper: ofText((text) => text.toUpperCase()),
  trim: ofText((text) => text.trim()),
  ltrim: ofText((text) => text.trimStart()),
  rtrim: ofText((text) => text.trimEnd()),
  ascii: ofText((text) => text.codePointAt(0)),
  reverse: unary((value, frame) => charactersOf(value, frame).reverse().join("")),
  strlen: unary((value, frame) => charactersOf(value, frame).length),
  substr: builtin(2, 3, ([value, start, length], frame) =>
    charactersOf(value, frame)
      .slice(asInteger(start))
      .slice(0, length === undefined ? undefined : asInteger(length))
      .join("")
  ),
  concat: builtin(1, 64, (values, frame) => {
    const parts = values.length === 1 ? asArray(values[0]) : values
    return joined(
      parts.map((part) => toText(part, frame)),
      "",
      frame
    )
  }),
  join_to_string: builtin(1, 2, (values, frame) => {
    const parts = asArray(values.at(-1)).map((part) => toText(part, frame))
    return joined(parts, values.length === 1 ? ", " : asText(values[0]), frame)
  }),
  split: builtin(2, 3, ([text, separator, option = "all"], frame) => {
    const where = asText(option).replace(/_?notrim$/, "")
    const parts = cut(asText(text), asText(separator), where || "all", frame)
    return where === option ? parts.filter((part) => part !== "") : parts
  }),
  tokens: builtin(2, 3, ([text, separators, option], frame) => {
    if (option !== undefined && option !== "nocrlf") fail("the option is nocrlf")
    const marks = new Set([...charactersOf(separators, frame), ...(option === undefined ? "" : "\r\n")])
    const [first = ""] = marks
    const uniform = charactersOf(text, frame).map((character) => (marks.has(character) ? first : character))
    return cut(uniform.join(""), first, "all", frame).filter((part) => part !== "")
  }),
  replace: builtin(3, 4, ([text, found, replacement, where = "all"], frame) =>
    joined(cut(asText(text), asText(found), where, frame), asText(replacement), frame)
  ),
  find: builtin(2, 3, ([text, found, where = "leading"], frame) => {
    const [, rest] = cut(asText(text), asText(found), where === "trailing" ? where : "leading", frame)
    return rest === undefined ? "" : asText(found) + rest
  }),
  rm_prefix: builtin(2, 2, ([text, prefix]) =>
    asText(text).slice(asText(text).startsWith(asText(prefix)) ? asText(prefix).length : 0)
  ),
  pad: builtin(2, 4, ([value, length, where = "trailing", filler = " "], frame) => {
    const missing = Math.max(0, asInteger(length) - charactersOf(value, frame).length)
    frame.charge(missing * asText(filler).length)
    const before = where === "leading" ? missing : where === "both" ? missing >> 1 : 0
    return asText(filler).repeat(before) + asText(value) + asText(filler).repeat(missing - before)
  }),
  unescape: unary((text, frame) => asText(text).replace(/\\(x[\da-fA-F]+|.?)/gs, (_, code: string) => unescaped(code, frame))),
  sprintf: builtin(1, 64, ([format, ...values], frame) => {
    const text = asText(format).replace(/~(.?)/gs, (_, control: string) => formatted(control, values, frame))
    return values.length === 0 ? text : fail("the format has too few control sequences")
  }),
  regex_match: builtin(2, 2, ([text, pattern], frame) => matcherOf(pattern, asText(text), frame).find()),
  regex_extract: builtin(2, 2, ([text, pattern], frame) => {
    const matcher = matcherOf(pattern, asText(text), frame)
    return matcher.find() ? Array.from({ length: matcher.groupCount() }, (_, at) => matcher.group(at + 1) ?? "") : []
  }),
  regex_replace: regexReplace
}
