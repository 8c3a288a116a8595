/**
 * A rule's SQL, compiled to closures.
 *
 * A selected field is computed when it is first needed, so WHERE may use its name, and a message that WHERE rejects costs no more.
 */
import { compileExpression, compileRoot, compileUnwrapped, type Names, opened } from "./compileExpression.js"
import type { Evaluate, Frame } from "./Frame.js"
import { eventOnlyNames, fieldNames } from "./Inputs.js"
import { type Expression, parseExpression, parseStatement, type Selected } from "./parse.js"
import { parseSource, type Source } from "./Source.js"
import { type Selection, selectionOf } from "./tombstones.js"
import { asArray, asInteger, type Fields, fail, getField, limits, RuleError, setField, shown, withPath } from "./Values.js"

/** The fields of the input, and the aliases so far. */
class Scope implements Names {
  private readonly aliases = new Map<string, Evaluate>()
  slotCount = 0

  constructor(
    readonly sql: string,
    private readonly isOfEvents = false,
    readonly noteJq?: () => void
  ) {}

  value(name: string): Evaluate | undefined {
    const isField = fieldNames.has(name) || (this.isOfEvents && eventOnlyNames.has(name))
    return this.aliases.get(name) ?? (isField ? (frame) => frame.input.field(name) : undefined)
  }

  root(name: string): Evaluate | undefined {
    return name === "payload" && !this.aliases.has(name) ? (frame) => frame.input.json() : undefined
  }

  /** Answers the same value, computed once. */
  define([name, ...path]: ReadonlyArray<string>, compute: Evaluate): Evaluate {
    const slot = this.slotCount++
    const value: Evaluate = (frame) => {
      const slots = (frame.slots ??= [])
      if (!(slot in slots)) slots[slot] = compute(frame)
      return slots[slot]
    }
    const before = this.root(name) ?? this.value(name)
    this.aliases.set(
      name,
      path.length === 0 ? value : (frame) => withPath(opened(before?.(frame), frame), path, value(frame), frame)
    )
    return value
  }
}

/** A member's name, or a position in an array. */
type Step = string | Evaluate

/** A range stands where its whole array would. */
const pathOf = (expression: Expression, scope: Scope): ReadonlyArray<Step> | undefined => {
  if (expression.is === "name") return [expression.name]
  if (expression.is !== "field" && expression.is !== "index") return undefined
  const above = pathOf(expression.of, scope)
  if (expression.is === "field") return above && [...above, expression.name]
  return above && (expression.to === undefined ? [...above, compileExpression(expression.from, scope)] : above)
}

/** A copy of `into` with the value at the path. As in EMQX, the first element that is put into an array is its only one. */
const placed = (into: unknown, [step, ...rest]: ReadonlyArray<Step>, value: unknown, frame: Frame): unknown => {
  if (step === undefined) return value
  if (typeof step === "string") return withPath(into, [step], placed(getField(into, step), rest, value, frame), frame)
  if (!Array.isArray(into)) return [placed(undefined, rest, value, frame)]
  frame.chargeFor(into)
  const position = asInteger(step(frame))
  const at = position < 0 ? into.length + position : position - 1
  return at >= 0 && at < into.length ? into.with(at, placed(into[at], rest, value, frame)) : into
}

type Put = (frame: Frame, output: Fields) => void

const putAll: Put = (frame, output) => void Object.assign(output, frame.input.all())

/** Without an alias, a path keeps its place in the output, and anything else is named by its text. */
const compileField = (field: Selected, scope: Scope): Put => {
  if (field === "*") return putAll
  const { alias, expression } = field
  const compute = compileExpression(expression, scope)
  const value = alias === undefined ? compute : scope.define(alias, compute)
  const [first, ...path] = alias ?? pathOf(expression, scope) ?? [scope.sql.slice(expression.start, expression.end)]
  const name = first as string
  if (path.length === 0) return (frame, output) => setField(output, name, value(frame))
  return (frame, output) => setField(output, name, placed(opened(getField(output, name), frame), path, value(frame), frame))
}

interface Condition {
  readonly holds: Evaluate
  /** Why it does not hold. */
  explain(frame: Frame): string
}

const compileCondition = (expression: Expression, scope: Scope): Condition => {
  const textOf = ({ end, start }: Expression) => scope.sql.slice(start, end)
  const parts = (expression.is === "and" ? expression.items : [expression]).map((part) => {
    const operands = part.is === "binary" ? [part.left, part.right].filter(({ is }) => is !== "constant") : []
    const values = operands.map((operand) => [textOf(operand), compileExpression(operand, scope)] as const)
    return { text: textOf(part), holds: compileUnwrapped(part, scope), values }
  })
  return {
    holds: compileUnwrapped(expression, scope),
    explain: (frame) => {
      const { text, values } = parts.find(({ holds }) => holds(frame) !== true) ?? parts[0]
      const found = values.map(([name, value]) => `${name} is ${shown(value(frame))}`).join(", ")
      return `${text} does not hold${found === "" ? "" : `: ${found}`}`
    }
  }
}

/** Compiles an expression over the message for each name. @throws RuleError */
export const compileColumns = (expressions: Readonly<Record<string, string>>): ((frame: Frame) => Fields) => {
  const columns = Object.entries(expressions).map(([name, text]) => {
    try {
      return [name, compileExpression(parseExpression(text), new Scope(text))] as const
    } catch (error) {
      throw error instanceof RuleError ? new RuleError(`column ${name}: ${error.message}`) : error
    }
  })
  return (frame) => {
    const row: Fields = {}
    for (const [name, value] of columns) setField(row, name, value(frame))
    return row
  }
}

const none: ReadonlyArray<Fields> = []

export class Query {
  readonly sources: ReadonlyArray<Source>
  /** It must be run through `evaluateWithJq`. */
  usesJq = false
  /** Undefined for FOREACH and with jq, whose use of the payload is not analysed. */
  readonly selection: Selection | undefined
  private readonly fields: ReadonlyArray<Put>
  private readonly where: Condition | undefined
  private readonly incase: Condition | undefined
  private readonly items: Evaluate | undefined
  /** The slots from here on belong to one element. */
  private readonly sharedSlots: number = 0
  private readonly stepsPerItem: number

  /** @throws RuleError */
  constructor(sql: string) {
    const { each, fields, incase, sources, where } = parseStatement(sql)
    this.sources = [...new Set(sources)].map(parseSource)
    const scope = new Scope(
      sql,
      this.sources.every((source) => "event" in source),
      () => (this.usesJq = true)
    )
    this.stepsPerItem = 1 + (sql.length >> 3)
    const compileFields = (all: ReadonlyArray<Selected>) => all.map((field) => compileField(field, scope))
    if (each === undefined) {
      this.fields = compileFields(fields ?? [])
      this.where = where && compileCondition(where, scope)
      this.selection = this.usesJq ? undefined : selectionOf(fields ?? [])
      return
    }
    const last = each.at(-1) as Selected
    if (last === "*") throw fail("FOREACH needs an array, not *")
    const before = compileFields(each.slice(0, -1))
    this.where = where && compileCondition(where, scope)
    this.items = compileRoot(last.expression, scope)
    this.sharedSlots = scope.slotCount
    const itemName = last.alias ?? ["item"]
    scope.define(itemName, (frame) => frame.item)
    const putItem: Put = (frame, output) => setField(output, itemName[0], withPath({}, itemName.slice(1), frame.item, frame))
    this.fields = fields === undefined ? [putAll, ...before, putItem] : compileFields(fields)
    this.incase = incase && compileCondition(incase, scope)
  }

  /** Whether WHERE holds. @throws RuleError */
  accepts(frame: Frame): boolean {
    return this.where === undefined || this.where.holds(frame) === true
  }

  /** @throws RuleError */
  run(frame: Frame): ReadonlyArray<Fields> {
    if (!this.accepts(frame)) return none
    if (this.items === undefined) return [this.select(frame)]
    const outputs: Array<Fields> = []
    for (const item of asArray(this.items(frame) ?? none)) {
      this.enter(frame, item)
      if (this.incase !== undefined && this.incase.holds(frame) !== true) continue
      if (outputs.push(this.select(frame)) > limits.outputsMax) fail(`FOREACH gives more than ${limits.outputsMax} outputs`)
    }
    return outputs
  }

  /** For a message that `run` has no output for. It does not run jq again. */
  explain(frame: Frame): string {
    if (this.usesJq) return "WHERE, FOREACH or INCASE leaves no output"
    if (this.where !== undefined && this.where.holds(frame) !== true) return `WHERE ${this.where.explain(frame)}`
    const items = this.items?.(frame)
    if (!Array.isArray(items) || items.length === 0) return `the array of FOREACH is ${items === undefined ? "missing" : "empty"}`
    this.enter(frame, items[0])
    return `INCASE rejects every element. For the first, ${this.incase?.explain(frame)}`
  }

  private enter(frame: Frame, item: unknown): void {
    frame.charge(this.stepsPerItem)
    frame.item = item
    if (frame.slots !== undefined && frame.slots.length > this.sharedSlots) frame.slots.length = this.sharedSlots
  }

  private select(frame: Frame): Fields {
    const output: Fields = {}
    for (const put of this.fields) put(frame, output)
    return output
  }
}
