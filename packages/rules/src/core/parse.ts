/**
 * The syntax of EMQX's rule SQL, by recursive descent.
 *
 *     SELECT fields FROM sources [WHERE condition]
 *     FOREACH fields [DO fields] [INCASE condition] FROM sources [WHERE condition]
 */
import { numberOf } from "@effectmq/schemas/json/ExactJson"
import { failAt, type Token, tokenize } from "./tokenize.js"
import { fail, limits } from "./Values.js"

type Form =
  | { readonly is: "constant"; readonly value: unknown }
  /** In double quotes, a name that means nothing is text. */
  | { readonly is: "name"; readonly name: string; readonly isQuoted: boolean }
  | { readonly is: "field"; readonly of: Expression; readonly name: string }
  | { readonly is: "index"; readonly of: Expression; readonly from: Expression; readonly to: Expression | undefined }
  | { readonly is: "array"; readonly items: ReadonlyArray<Expression> }
  | { readonly is: "call"; readonly name: string; readonly items: ReadonlyArray<Expression> }
  | { readonly is: "not"; readonly of: Expression }
  | { readonly is: "and" | "or"; readonly items: ReadonlyArray<Expression> }
  | { readonly is: "binary"; readonly operator: string; readonly left: Expression; readonly right: Expression }
  | {
      readonly is: "case"
      readonly subject: Expression | undefined
      readonly branches: ReadonlyArray<readonly [when: Expression, then: Expression]>
      readonly otherwise: Expression | undefined
    }

/** With its place in the text. */
export type Expression = Form & { readonly start: number; readonly end: number }

export type Selected = "*" | { readonly expression: Expression; readonly alias: ReadonlyArray<string> | undefined }

export interface Statement {
  /** Of FOREACH: the last is the array. */
  readonly each: ReadonlyArray<Selected> | undefined
  readonly fields: ReadonlyArray<Selected> | undefined
  readonly incase: Expression | undefined
  readonly sources: ReadonlyArray<string>
  readonly where: Expression | undefined
}

const keywords = new Set("select foreach do incase from where as and or not in case when then else end div mod".split(" "))
const constants = new Map<string, unknown>([
  ["true", true],
  ["false", false],
  ["null", null],
  ["undefined", undefined]
])
const comparisons = ["=", "!=", "<>", "<", "<=", ">", ">=", "=~"]
/** Operators and steps of a path in a row: each is a level of the tree. */
const chainMax = 256

class Parser {
  private readonly tokens: ReadonlyArray<Token>
  private at = 0
  private depth = 0

  constructor(private readonly sql: string) {
    if (sql.length > limits.sqlLengthMax) fail(`the text has more than ${limits.sqlLengthMax} characters`)
    this.tokens = tokenize(sql)
  }

  statement(): Statement {
    const isEach = this.expect("select", "foreach") === "foreach"
    const first = this.list(() => this.selected())
    const fields = !isEach ? first : this.take("do") ? this.list(() => this.selected()) : undefined
    const incase = isEach && this.take("incase") ? this.expression() : undefined
    this.expect("from")
    const sources = this.list(() => this.value(["quoted", "text"], 'a source in quotes, such as "sensors/#"'))
    const where = this.take("where") ? this.expression() : undefined
    this.take(";")
    return this.whole({ each: isEach ? first : undefined, fields, incase, sources, where })
  }

  whole<A>(parsed: A): A {
    return this.next.kind === "end" ? parsed : this.unexpected("the end")
  }

  expression(): Expression {
    return this.nested(() => this.joined("or", () => this.joined("and", () => this.negation())))
  }

  private get next(): Token {
    return this.tokens[this.at]
  }

  private nested(parse: () => Expression): Expression {
    if (++this.depth > limits.depthMax) failAt(this.sql, this.next.start, "the expression is nested too deeply")
    const expression = parse()
    this.depth--
    return expression
  }

  private unexpected(wanted: string): never {
    const { end, kind, start } = this.next
    return failAt(this.sql, start, `expected ${wanted}, not ${kind === "end" ? "the end" : this.sql.slice(start, end)}`)
  }

  private take(...wanted: ReadonlyArray<string>): string | undefined {
    const { kind, value } = this.next
    const found = kind === "word" || kind === "symbol" ? wanted.find((one) => one === value.toLowerCase()) : undefined
    if (found !== undefined) this.at++
    return found
  }

  private expect(...wanted: ReadonlyArray<string>): string {
    return this.take(...wanted) ?? this.unexpected(wanted.join(" | ").toUpperCase().replaceAll("|", "or"))
  }

  private value(kinds: ReadonlyArray<Token["kind"]>, wanted: string): string {
    return kinds.includes(this.next.kind) ? this.tokens[this.at++].value : this.unexpected(wanted)
  }

  private name(): string {
    return this.value(["word", "quoted", "text"], "a name")
  }

  private list<A>(item: () => A, separator = ","): Array<A> {
    const items = [item()]
    while (this.take(separator)) items.push(item())
    return items
  }

  private until(closing: string): ReadonlyArray<Expression> {
    if (this.take(closing)) return []
    const items = this.list(() => this.expression())
    this.expect(closing)
    return items
  }

  private from(start: number, form: Form): Expression {
    return { ...form, start, end: this.tokens[this.at - 1].end }
  }

  private selected(): Selected {
    if (this.take("*")) return "*"
    const expression = this.expression()
    const { kind, value } = this.next
    const hasAlias = this.take("as") !== undefined || (kind === "word" && !keywords.has(value.toLowerCase()))
    return { expression, alias: hasAlias ? this.list(() => this.name(), ".") : undefined }
  }

  private joined(is: "and" | "or", item: () => Expression): Expression {
    const items = this.list(item, is)
    return items.length === 1 ? items[0] : this.from(items[0].start, { is, items })
  }

  private negation(): Expression {
    const { start } = this.next
    if (this.take("not")) return this.from(start, { is: "not", of: this.nested(() => this.negation()) })
    const sum = () => this.chain(["+", "-"], () => this.chain(["*", "/", "div", "mod"], () => this.signed()))
    const left = sum()
    const operator = this.take(...comparisons, "in", "not")
    if (operator === undefined) return left
    if (comparisons.includes(operator)) return this.from(start, { is: "binary", operator, left, right: sum() })
    if (operator === "not") this.expect("in")
    const right = this.take("(") ? this.from(start, { is: "array", items: this.until(")") }) : sum()
    const within = this.from(start, { is: "call", name: "contains", items: [left, right] })
    return operator === "in" ? within : this.from(start, { is: "not", of: within })
  }

  private chain(operators: ReadonlyArray<string>, operand: () => Expression): Expression {
    let left = operand()
    for (let count = 0; count < chainMax; count++) {
      const operator = this.take(...operators)
      if (operator === undefined) return left
      left = this.from(left.start, { is: "binary", operator, left, right: operand() })
    }
    return failAt(this.sql, left.start, "the expression is too long")
  }

  private signed(): Expression {
    const { start } = this.next
    const operator = this.take("-", "+")
    if (operator === undefined) return this.path()
    const left = this.from(start, { is: "constant", value: 0 })
    return this.from(start, { is: "binary", operator, left, right: this.nested(() => this.signed()) })
  }

  private path(): Expression {
    const { start } = this.next
    let of = this.primary()
    for (let count = 0; count < limits.depthMax; count++) {
      const step = this.take(".", "[")
      if (step === undefined) return of
      if (step === ".") of = this.from(start, { is: "field", of, name: this.name() })
      else {
        const from = this.expression()
        const to = this.take("..") ? this.expression() : undefined
        this.expect("]")
        of = this.from(start, { is: "index", of, from, to })
      }
    }
    return failAt(this.sql, start, "the path is too long")
  }

  private primary(): Expression {
    const { kind, start, value } = this.next
    if (this.take("case")) return this.branches(start)
    if (this.take("[")) return this.from(start, { is: "array", items: this.until("]") })
    if (this.take("(")) {
      const inner = this.expression()
      this.expect(")")
      return this.from(start, inner)
    }
    const word = kind === "word" ? value.toLowerCase() : ""
    if (kind === "symbol" || kind === "end" || keywords.has(word)) this.unexpected("a value")
    this.at++
    if (kind === "number" && !Number.isFinite(Number(value))) failAt(this.sql, start, "the number is too large")
    if (kind === "number" || kind === "text") {
      return this.from(start, { is: "constant", value: kind === "text" ? value : numberOf(value) })
    }
    if (kind === "word" && this.take("(")) return this.from(start, { is: "call", name: word, items: this.until(")") })
    if (constants.has(word)) return this.from(start, { is: "constant", value: constants.get(word) })
    return this.from(start, { is: "name", name: value, isQuoted: kind === "quoted" })
  }

  private branches(start: number): Expression {
    const subject = this.take("when") ? undefined : this.expression()
    if (subject !== undefined) this.expect("when")
    const branch = () => {
      const when = this.expression()
      this.expect("then")
      return [when, this.expression()] as const
    }
    const branches = this.list(branch, "when")
    const otherwise = this.take("else") ? this.expression() : undefined
    this.expect("end")
    return this.from(start, { is: "case", subject, branches, otherwise })
  }
}

/** @throws RuleError */
export const parseStatement = (sql: string): Statement => new Parser(sql).statement()

/** @throws RuleError */
export const parseExpression = (text: string): Expression => {
  const parser = new Parser(text)
  return parser.whole(parser.expression())
}
