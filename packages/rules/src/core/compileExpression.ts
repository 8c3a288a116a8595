/**
 * Turns an expression into a closure. Names and functions are looked up once, here.
 */
import { matchesFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import { DecimalText } from "@effectmq/schemas/json/ExactJson"
import { difference, divisor, product, quotient, sum } from "./arithmetic.js"
import type { Builtin, Evaluate, Frame } from "./Frame.js"
import { collectionFunctions } from "./functions/collections.js"
import { encodingFunctions } from "./functions/encodings.js"
import { JqPending, jq } from "./functions/jq.js"
import { numberFunctions } from "./functions/numbers.js"
import { sprintfSyntax, textFunctions } from "./functions/texts.js"
import { timeFunctions } from "./functions/times.js"
import type { Expression } from "./parse.js"
import { operateOnTimes, unitOf } from "./timeArithmetic.js"
import { failAt } from "./tokenize.js"
import {
  asArray,
  asBigInt,
  asInteger,
  asText,
  bounded,
  compare,
  equals,
  fail,
  getField,
  parseJson,
  RuleError,
  shown,
  toText,
  unwrapped
} from "./Values.js"

export const builtins: ReadonlyMap<string, Builtin> = new Map(
  [numberFunctions, textFunctions, collectionFunctions, encodingFunctions, timeFunctions, { jq }].flatMap(Object.entries)
)

export interface Names {
  readonly sql: string
  /** undefined: there is no such name. */
  value(name: string): Evaluate | undefined
  /** The same as the beginning of a path: text is read as JSON. */
  root(name: string): Evaluate | undefined
  /** Is called for each use of `jq`. Absent where the evaluation cannot be repeated, so that `jq` is refused. */
  readonly noteJq?: (() => void) | undefined
}

/** JSON text that a path leads into is decoded. */
export const opened = (value: unknown, frame: Frame): unknown => {
  if (typeof value !== "string" || !/^\s*[[{]/.test(value)) return value
  frame.chargeFor(value)
  return parseJson(value)
}

type Operator = (left: unknown, right: unknown, frame: Frame) => unknown

/** With a value that is missing or null, it is false. */
const ordered =
  (holds: (order: number) => boolean): Operator =>
  (left, right) => {
    if (typeof left === "number" && typeof right === "number") return holds(left === right ? 0 : left - right)
    if (left === undefined || left === null || right === undefined || right === null) return false
    const order = compare(left, right)
    return Number.isNaN(order) ? fail(`cannot compare ${shown(left)} with ${shown(right)}`) : holds(order)
  }

const operators: Readonly<Record<string, Operator>> = {
  "=": equals,
  "!=": (left, right, frame) => !equals(left, right, frame),
  "<>": (left, right, frame) => !equals(left, right, frame),
  "<": ordered((order) => order < 0),
  "<=": ordered((order) => order <= 0),
  ">": ordered((order) => order > 0),
  ">=": ordered((order) => order >= 0),
  "=~": (topic, filter, frame) => {
    frame.chargeFor(topic)
    return topic !== undefined && matchesFilter(asText(filter), asText(topic))
  },
  "+": (left, right, frame) => {
    if (typeof left !== "string" && typeof right !== "string") return sum(left, right, frame)
    const text = toText(left, frame) + toText(right, frame)
    frame.chargeFor(text)
    return text
  },
  "-": difference,
  "*": product,
  "/": quotient,
  div: (left, right) => bounded(asBigInt(left) / divisor(asBigInt(right))),
  mod: (left, right) => bounded(asBigInt(left) % divisor(asBigInt(right)))
}

/** Positions begin at 1; negative ones count from the end. */
const placeOf = (position: unknown, { length }: ReadonlyArray<unknown>): number => {
  const at = asInteger(position)
  return at < 0 ? length + at : at - 1
}

const compileCall = ({ items, name, start }: Extract<Expression, { is: "call" }>, names: Names): Evaluate => {
  const called = builtins.get(name)
  if (called === undefined) return failAt(names.sql, start, `there is no function ${name}`)
  const [least, most] = called.arity
  if (items.length < least || items.length > most) {
    failAt(names.sql, start, `${name} takes ${least === most ? least : `${least} to ${most}`} arguments, not ${items.length}`)
  }
  if (called === jq && names.noteJq === undefined) failAt(names.sql, start, "jq can be used only in the SQL of a rule")
  if (called === jq) names.noteJq?.()
  const [format] = items
  if (name === "sprintf" && format.is === "constant" && !sprintfSyntax.test(String(format.value))) {
    failAt(names.sql, start, "sprintf has only the control sequences ~s, ~p, ~w, ~b, ~n and ~~")
  }
  const parts = items.map((item) => compileExpression(item, names))
  return (frame) => {
    const values = parts.map((part) => part(frame))
    try {
      for (const value of values) frame.chargeFor(value)
      const result = called.call(values, frame)
      frame.chargeFor(result)
      return result
    } catch (error) {
      if (error instanceof JqPending) throw error
      return fail(`${name}: ${error instanceof RuleError || error instanceof Error ? error.message : String(error)}`)
    }
  }
}

/** For a place that needs the meaning of a logical value and not its type, such as an operand or a condition. */
export const compileUnwrapped = (expression: Expression, names: Names): Evaluate => {
  const evaluate = compileExpression(expression, names)
  const mayBeLogical = ["name", "field", "index", "call", "case", "binary"].includes(expression.is)
  return mayBeLogical ? (frame) => unwrapped(evaluate(frame)) : evaluate
}

/** As the beginning of a path. */
export const compileRoot = (expression: Expression, names: Names): Evaluate => {
  const root = expression.is === "name" ? names.root(expression.name) : undefined
  if (root !== undefined) return root
  const value = compileExpression(expression, names)
  return (frame) => opened(value(frame), frame)
}

export const compileExpression = (expression: Expression, names: Names): Evaluate => {
  const compile = (inner: Expression) => compileExpression(inner, names)
  const operand = (inner: Expression) => compileUnwrapped(inner, names)
  switch (expression.is) {
    case "constant": {
      const { value } = expression
      return () => value
    }
    case "name": {
      const { isQuoted, name, start } = expression
      const hint = `there is no field ${name}; a field of the payload is payload.${name}`
      return names.value(name) ?? (isQuoted ? () => name : failAt(names.sql, start, hint))
    }
    case "field": {
      const { name } = expression
      const of = compileRoot(expression.of, names)
      return (frame) => getField(of(frame), name)
    }
    case "index": {
      const [of, from, to] = [
        compileRoot(expression.of, names),
        compile(expression.from),
        expression.to && compile(expression.to)
      ]
      return (frame) => {
        const given = unwrapped(of(frame))
        if (to === undefined) return Array.isArray(given) ? given[placeOf(from(frame), given)] : undefined
        const items = asArray(given)
        frame.chargeFor(items)
        return items.slice(Math.max(0, placeOf(from(frame), items)), Math.max(0, placeOf(to(frame), items) + 1))
      }
    }
    case "array": {
      const items = expression.items.map(compile)
      return (frame) => items.map((item) => item(frame))
    }
    case "call":
      return compileCall(expression, names)
    case "not": {
      const of = operand(expression.of)
      return (frame) => of(frame) === false
    }
    case "and":
    case "or": {
      const items = expression.items.map(operand)
      const decides = expression.is === "or"
      return (frame) => {
        for (let at = 0; at < items.length; at++) if ((items[at](frame) === true) === decides) return decides
        return !decides
      }
    }
    case "binary": {
      const { operator } = expression
      const [left, right, operate] = [compile(expression.left), compile(expression.right), operators[operator]]
      const text = names.sql.slice(expression.start, Math.min(expression.end, expression.start + 80))
      return (frame) => {
        const givenLeft = left(frame)
        const givenRight = right(frame)
        const one = unwrapped(givenLeft)
        const other = unwrapped(givenRight)
        if (one instanceof DecimalText) frame.chargeFor(one)
        if (other instanceof DecimalText) frame.chargeFor(other)
        const isPlain = typeof givenLeft !== "object" && typeof givenRight !== "object"
        try {
          if (isPlain || (unitOf(givenLeft) ?? unitOf(givenRight)) === undefined) return operate(one, other, frame)
          return operateOnTimes(operator, operate, givenLeft, givenRight, frame)
        } catch (error) {
          throw error instanceof RuleError ? new RuleError(`${text}: ${error.message}`) : error
        }
      }
    }
    case "case": {
      const subject = expression.subject && compile(expression.subject)
      const branches = expression.branches.map(([when, then]) => [operand(when), compile(then)])
      const otherwise = expression.otherwise && compile(expression.otherwise)
      return (frame) => {
        const value = subject?.(frame)
        for (const [when, then] of branches) {
          if (subject === undefined ? when(frame) === true : equals(value, when(frame), frame)) return then(frame)
        }
        return otherwise?.(frame)
      }
    }
  }
}
