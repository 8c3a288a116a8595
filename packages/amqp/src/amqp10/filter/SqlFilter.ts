/**
 * SQL filter expressions, the part of "AMQP Filter Expressions 1.0" that RabbitMQ has. An expression is compiled to closures.
 *
 * Logic has three values: `undefined` is both NULL and unknown, and a message passes only where the result is true. Operands of types that
 * do not fit give unknown.
 */
import { work } from "@effectmq/queues/scheduling/Work"
import { Amqp10Error } from "../../codec/amqp10/Amqp10Error.js"
import { Property, type Sections } from "../../codec/amqp10/Sections.js"
import { integerOf, lookUp, type Value } from "../../codec/amqp10/Value.js"

export type Operand = number | string | boolean | Buffer | undefined
type Expression = (sections: Sections, nowMs: number) => Operand

const lengthMax = 4096
const tokensMax = 200

export const operandOf = (value: Value | undefined): Operand => {
  const given = value?.value
  if (typeof given === "bigint") return Number(given)
  return typeof given !== "object" || Buffer.isBuffer(given) ? given : undefined
}

/** The index of a field of the properties section, by its name with `_` or `-`. */
export const propertyIndexOf = (name: string): number | undefined => {
  const key = name.replace(/[-_](\w)/g, (_, letter: string) => letter.toUpperCase())
  return Object.hasOwn(Property, key) ? Property[key as keyof typeof Property] : undefined
}

export const areEqual = (left: Operand, right: Operand): boolean | undefined => {
  if (left === undefined || typeof left !== typeof right) return undefined
  return Buffer.isBuffer(left) ? left.equals(right as Buffer) : left === right
}

const not = (given: Operand): boolean | undefined => (typeof given === "boolean" ? !given : undefined)

const ordered = (holds: (left: number | string, right: number | string) => boolean) => (left: Operand, right: Operand) =>
  typeof left === typeof right && (typeof left === "number" || typeof left === "string")
    ? holds(left, right as string)
    : undefined

const numeric = (result: (left: number, right: number) => number) => (left: Operand, right: Operand) => {
  const found = typeof left === "number" && typeof right === "number" ? result(left, right) : Number.NaN
  return Number.isFinite(found) ? found : undefined
}

type Operators = ReadonlyMap<string, (left: Operand, right: Operand) => Operand>
const operators = (byToken: Record<string, (left: Operand, right: Operand) => Operand>): Operators =>
  new Map(Object.entries(byToken))

const or = operators({ OR: (a, b) => (a === true || b === true ? true : a === false && b === false ? false : undefined) })
const and = operators({ AND: (a, b) => (a === false || b === false ? false : a === true && b === true ? true : undefined) })
const comparisons = operators({
  "=": areEqual,
  "<>": (a, b) => not(areEqual(a, b)),
  "!=": (a, b) => not(areEqual(a, b)),
  "<": ordered((a, b) => a < b),
  "<=": ordered((a, b) => a <= b),
  ">": ordered((a, b) => a > b),
  ">=": ordered((a, b) => a >= b)
})
const sums = operators({ "+": numeric((a, b) => a + b), "-": numeric((a, b) => a - b) })
const products = operators({ "*": numeric((a, b) => a * b), "/": numeric((a, b) => a / b), "%": numeric((a, b) => a % b) })

const anyOne = -1
const anyMany = -2
/** For all LIKEs of an expression on one message. Each takes from length to length times pattern steps. */
const likeStepsMax = 400_000
let likeStepsLeft = 0

const isLike = (text: string, pattern: ReadonlyArray<number>): boolean | undefined => {
  if (text.length > likeStepsLeft) return undefined
  likeStepsLeft -= text.length
  const points = Array.from(text, (letter) => letter.codePointAt(0))
  let [at, next, manyAt, retryAt] = [0, 0, -1, 0]
  for (let steps = -points.length; at < points.length; steps++) {
    if (steps >= 0 && --likeStepsLeft < 0) return undefined
    if (pattern[next] === anyMany) [manyAt, retryAt] = [next++, at]
    else if (pattern[next] === anyOne || pattern[next] === points[at]) [at, next] = [at + 1, next + 1]
    else if (manyAt < 0) return false
    else [at, next] = [++retryAt, manyAt + 1]
  }
  return pattern.slice(next).every((one) => one === anyMany)
}

const tokenPattern =
  /\s*('(?:[^']|'')*'|"(?:[^"]|"")*"|0x[0-9a-fA-F]+|(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?|(?:\w+\.)?\[(?:[^\]]|\]\])+\]|[A-Za-z_][\w.]*|<>|!=|<=|>=|[-+*/%=<>(),])/y
const keywords: ReadonlySet<string> = new Set(["AND", "OR", "NOT", "IN", "IS", "NULL", "LIKE", "ESCAPE", "EXISTS"])

const invalid = (why: string) => new Amqp10Error("amqp:invalid-field", `the SQL filter is not valid: ${why}`)

const textOfToken = (token: string): string | undefined =>
  /^['"]/.test(token) ? token.slice(1, -1).replaceAll(token.charAt(0).repeat(2), token.charAt(0)) : undefined

const fieldOf = (token: string): Expression => {
  const [, section = "a", given = ""] = /^(?:(\w+)\.)?(.*)$/s.exec(token) ?? []
  const name = given.startsWith("[") ? given.slice(1, -1).replaceAll("]]", "]") : given
  if (section === "a" || section === "application_properties") return ({ application }) => operandOf(lookUp(application, name))
  if ((section === "h" || section === "header") && name === "priority") return ({ header }) => integerOf(header[1]) ?? 4
  const at = section === "p" || section === "properties" ? propertyIndexOf(name) : undefined
  if (at === undefined) throw invalid(`the field ${token} is not known`)
  return ({ properties }) => operandOf(properties[at])
}

class Parser {
  private readonly tokens: Array<string> = []

  constructor(text: string) {
    if (text.length > lengthMax) throw invalid(`it is longer than ${lengthMax} characters`)
    const { length } = text.trimEnd()
    for (tokenPattern.lastIndex = 0; tokenPattern.lastIndex < length;) {
      const at = tokenPattern.lastIndex
      const token = tokenPattern.exec(text)?.[1]
      if (token === undefined) throw invalid(`it cannot be read from character ${at + 1}`)
      if (this.tokens.push(token) > tokensMax) throw invalid(`it has more than ${tokensMax} tokens`)
    }
  }

  all(): Expression {
    const expression = this.condition()
    if (this.tokens.length > 0) throw invalid(`${this.tokens[0]} was not expected`)
    return expression
  }

  private takes(token: string): boolean {
    return this.tokens[0] === token && this.tokens.shift() !== undefined
  }

  private expect(token: string): void {
    if (!this.takes(token)) throw invalid(`${token} was expected`)
  }

  private chain(known: Operators, operand: () => Expression): Expression {
    let result = operand()
    for (let apply = known.get(this.tokens[0] ?? ""); apply !== undefined; apply = known.get(this.tokens[0] ?? "")) {
      this.tokens.shift()
      const [left, right, operator] = [result, operand(), apply]
      result = (sections, nowMs) => operator(left(sections, nowMs), right(sections, nowMs))
    }
    return result
  }

  private condition(): Expression {
    return this.chain(or, () => this.chain(and, () => this.negation()))
  }

  private negation(): Expression {
    if (!this.takes("NOT")) return this.chain(comparisons, () => this.predicate())
    const inner = this.negation()
    return (sections, nowMs) => not(inner(sections, nowMs))
  }

  private sum(): Expression {
    return this.chain(sums, () => this.chain(products, () => this.primary()))
  }

  private predicate(): Expression {
    const left = this.sum()
    if (this.takes("IS")) {
      const isNull = !this.takes("NOT")
      this.expect("NULL")
      return (sections, nowMs) => (left(sections, nowMs) === undefined) === isNull
    }
    const isNegated = this.takes("NOT")
    const test = this.takes("IN") ? this.among(left) : this.takes("LIKE") ? this.like(left) : undefined
    if (test === undefined && isNegated) throw invalid("IN or LIKE was expected")
    return test === undefined ? left : isNegated ? (sections, nowMs) => not(test(sections, nowMs)) : test
  }

  private among(left: Expression): Expression {
    this.expect("(")
    const choices = [this.sum()]
    while (this.takes(",")) choices.push(this.sum())
    this.expect(")")
    return (sections, nowMs) => {
      const given = left(sections, nowMs)
      return given === undefined ? undefined : choices.some((choice) => areEqual(given, choice(sections, nowMs)) === true)
    }
  }

  private text(): ReadonlyArray<string> {
    const text = textOfToken(this.tokens.shift() ?? "")
    if (text === undefined) throw invalid("a string was expected")
    return [...text]
  }

  private like(left: Expression): Expression {
    const letters = this.text()
    const escapes = this.takes("ESCAPE") ? this.text() : undefined
    if (escapes !== undefined && escapes.length !== 1) throw invalid("ESCAPE takes one character")
    const pattern: Array<number> = []
    for (let at = 0; at < letters.length; at++) {
      const isEscaped = letters[at] === escapes?.[0]
      const letter = letters[isEscaped ? ++at : at]
      if (letter === undefined) throw invalid("the pattern ends with its escape character")
      pattern.push(
        !isEscaped && letter === "%" ? anyMany : !isEscaped && letter === "_" ? anyOne : (letter.codePointAt(0) as number)
      )
    }
    return (sections, nowMs) => {
      const given = left(sections, nowMs)
      return typeof given === "string" ? isLike(given, pattern) : undefined
    }
  }

  private primary(): Expression {
    const token = this.tokens.shift() ?? ""
    if (token === "(") {
      const inner = this.condition()
      this.expect(")")
      return inner
    }
    const sign = sums.get(token)
    if (sign !== undefined) {
      const inner = this.primary()
      return (sections, nowMs) => sign(0, inner(sections, nowMs))
    }
    if (token === "UTC" && this.takes("(")) {
      this.expect(")")
      return (_, nowMs) => nowMs
    }
    const constant =
      textOfToken(token) ??
      (token === "TRUE" || token === "FALSE"
        ? token === "TRUE"
        : token.startsWith("0x")
          ? Buffer.from(token.slice(2), "hex")
          : /^[\d.]/.test(token)
            ? Number(token)
            : undefined)
    if (constant !== undefined) return () => constant
    if (keywords.has(token) || !/^[\w[]/.test(token))
      throw invalid(token === "" ? "it ends too early" : `${token} was not expected`)
    return fieldOf(token)
  }
}

/** @throws Amqp10Error */
export const sqlFilter = (text: string): ((sections: Sections, nowMs: number) => boolean) => {
  const expression = new Parser(text).all()
  return (sections, nowMs) => {
    likeStepsLeft = likeStepsMax
    const passes = expression(sections, nowMs) === true
    work.units += (likeStepsMax - likeStepsLeft) >> 2
    return passes
  }
}
