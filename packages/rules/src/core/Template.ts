/**
 * Text with `${path}` in it, filled from a rule's output, or else from its input. `${.}` is the whole output.
 *
 * Invariant: a value stays a value. It cannot add a field to JSON, and the caller says how it is encoded in a URL.
 */
import { TimeCount } from "@effectmq/registry/logical/TimeCount"
import { DecodingRoom } from "@effectmq/runtime/memory/DecodingRoom"
import { compileExpression, type Names } from "./compileExpression.js"
import type { Evaluate, Frame } from "./Frame.js"
import { parseExpression } from "./parse.js"
import { combinedUse, type PayloadUse, payloadUseOf } from "./tombstones.js"
import { TypedJson } from "./TypedJson.js"
import { asText, fail, RuleError, type Spelling, toBytes, toJson, toText, unwrapped, wellFormed } from "./Values.js"

interface Placeholder {
  readonly text: string
  readonly value: Evaluate
  /** Like `value`, but a logical value keeps its type. */
  readonly typed: Evaluate
  readonly payloadUse: PayloadUse
  /** Between the quotes of a JSON string. */
  readonly isInString: boolean
  /** It stands for a whole member or element of JSON. */
  readonly isJsonValue: boolean
}

const namesOf = (sql: string): Names => ({
  sql,
  value: (name) => (frame) => (Object.hasOwn(frame.output ?? {}, name) ? frame.output?.[name] : frame.input.field(name)),
  root: () => undefined
})

const compile = (text: string): Pick<Placeholder, "typed" | "payloadUse"> => {
  if (text.trim() === ".") return { typed: (frame) => frame.output ?? frame.input.all(), payloadUse: "none" }
  try {
    const path = text.replace(/^\./, "")
    const expression = parseExpression(path)
    return { typed: compileExpression(expression, namesOf(path)), payloadUse: payloadUseOf(expression) }
  } catch (error) {
    throw error instanceof RuleError ? new RuleError(`\${${text}}: ${error.message}`) : error
  }
}

/** In valid JSON, a line break can only be white space. */
export const onOneLine = (json: string): string => json.replace(/[\r\n]/g, " ")

/** @throws RuleError if a small node has no room for the values. */
export const isJson = (text: string): boolean => {
  DecodingRoom.open(fail)?.takeJson(text)
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** EMQX inserts text as it is. That is done only where the text is one JSON value, and so cannot add a field. Other text is quoted. */
const jsonOf = (value: unknown, frame: Frame, spelling: Spelling): string => {
  if (typeof value !== "string" || !/^\s*([[{"]|-?\d[\d.eE+-]*\s*$|(true|false|null)\s*$)/.test(value))
    return toJson(value, frame, spelling)
  frame.charge(16 + (value.length >> 3))
  return isJson(value) ? value : toJson(value, frame)
}

/** Between the quotes of a JSON string. Binary data is written in Base64, as it is elsewhere in JSON. */
const inString = (value: unknown, frame: Frame, spelling: Spelling): string =>
  (Buffer.isBuffer(value) ? toJson(value, frame) : JSON.stringify(toText(value ?? "", frame, spelling))).slice(1, -1)

export class Template {
  /** One more than there are placeholders. */
  readonly literals: ReadonlyArray<string>
  private readonly literalBytes: ReadonlyArray<Buffer>
  private readonly placeholders: ReadonlyArray<Placeholder>
  private readonly isJson: boolean

  /**
   * A template of a payload has the spelling `verbatim`. `outsideQuotes` replaces each value that does not stand between double quotes,
   * and gets it with its logical type.
   * @throws RuleError
   */
  constructor(
    source: string,
    private readonly spelling: Spelling = "shortest",
    outsideQuotes?: (value: unknown) => unknown
  ) {
    const parts = source.split(/\$\{([^}]*)\}/)
    this.literals = parts.filter((_, at) => at % 2 === 0)
    if (this.literals.some((literal) => literal.includes("${"))) fail("a placeholder is not closed")
    this.literalBytes = this.literals.map((literal) => Buffer.from(literal))
    let quotes = 0
    this.placeholders = this.literals.slice(0, -1).map((literal, at) => {
      quotes += literal.replace(/\\./g, "").split('"').length - 1
      const text = parts[2 * at + 1]
      const [{ payloadUse, typed }, isInString] = [compile(text), quotes % 2 === 1]
      const value: Evaluate = (frame) => unwrapped(typed(frame))
      return {
        text,
        typed,
        payloadUse,
        isInString,
        isJsonValue: !isInString && /[:,[]$/.test(literal.trimEnd()) && /^\s*[,\]}]/.test(this.literals[at + 1]),
        value: isInString || outsideQuotes === undefined ? value : (frame) => outsideQuotes(typed(frame))
      }
    })
    this.isJson = /^\s*(\[\s*)*\{\s*["$]/.test(source) || (/^\s*[[{]/.test(source) && isJson(this.literals.join("0")))
  }

  get isFixed(): boolean {
    return this.placeholders.length === 0
  }

  /** The expression of a template that is one placeholder and nothing else. */
  get onlyExpression(): string | undefined {
    return this.placeholders.length === 1 && this.literals.join("") === "" ? this.placeholders[0].text.trim() : undefined
  }

  get payloadUse(): PayloadUse {
    return combinedUse(this.placeholders.map(({ payloadUse }) => payloadUse))
  }

  /** `encode`: what a value becomes. @throws RuleError where one is missing */
  text(frame: Frame, encode: (value: string, isInQuotes: boolean) => string = (value) => value): string {
    return this.fill(frame, (value, { isInString, text }) =>
      encode(wellFormed(toText(value ?? fail(`\${${text}} is missing`), frame, this.spelling)), isInString)
    )
  }

  /** Like `text`, but returns undefined where a value is missing or null. */
  textIfComplete(frame: Frame, encode: (value: string, isInQuotes: boolean) => string): string | undefined {
    let isComplete = true
    const text = this.fill(frame, (value, { isInString }) => {
      if (value !== undefined && value !== null) return encode(wellFormed(toText(value, frame, this.spelling)), isInString)
      isComplete = false
      return ""
    })
    return isComplete ? text : undefined
  }

  /** In a template of JSON, values are written as JSON. In any other, bytes stay as they are. */
  bytes(frame: Frame): Buffer {
    const [only] = this.placeholders
    if (this.onlyExpression !== undefined) {
      const value = only.value(frame)
      return toBytes(value === undefined ? fail(`\${${only.text}} is missing`) : value, frame, this.spelling)
    }
    if (this.isJson) {
      return Buffer.from(
        this.fill(frame, (value, { isInString }) => (isInString ? inString : jsonOf)(value, frame, this.spelling))
      )
    }
    const parts = this.placeholders.flatMap(({ text, value }, at) => {
      const bytes = toBytes(value(frame) ?? fail(`\${${text}} is missing`), frame, this.spelling)
      frame.chargeFor(bytes)
      return [bytes, this.literalBytes[at + 1]]
    })
    return Buffer.concat([this.literalBytes[0], ...parts])
  }

  /** Parses the filled template as JSON. Times, decimals and bytes keep their types. @throws RuleError */
  parsed(frame: Frame): unknown {
    const json = new TypedJson(frame)
    // A template from a file often ends with a line break.
    if (this.placeholders.length === 1 && this.literals.join("").trim() === "") {
      const [{ text, typed }] = this.placeholders
      const value = typed(frame)
      const meaning = unwrapped(value)
      if (meaning === undefined) fail(`\${${text}} is missing`)
      return json.parse(typeof meaning === "string" || Buffer.isBuffer(meaning) ? asText(meaning) : json.write(value))
    }
    if (!this.isJson) return json.parse(asText(this.bytes(frame)))
    const write = (value: unknown, { isInString, isJsonValue }: Placeholder): string =>
      isJsonValue && (value instanceof TimeCount || typeof unwrapped(value) === "object")
        ? json.write(value)
        : (isInString ? inString : jsonOf)(unwrapped(value), frame, this.spelling)
    return json.parse(this.fill(frame, write, "typed"))
  }

  /** A template of JSON, with each value on one line. @throws RuleError */
  jsonLines(frame: Frame): string {
    return this.fill(frame, (value, { isInString }) =>
      isInString ? inString(value, frame, this.spelling) : onOneLine(jsonOf(value, frame, this.spelling))
    )
  }

  private fill(
    frame: Frame,
    write: (value: unknown, placeholder: Placeholder) => string,
    form: "value" | "typed" = "value"
  ): string {
    let text = this.literals[0]
    for (const [at, placeholder] of this.placeholders.entries()) {
      const written = write(placeholder[form](frame), placeholder)
      frame.chargeFor(written)
      text += written + this.literals[at + 1]
    }
    return text
  }
}
