/**
 * RocketMQ's SQL92 filters over the properties of a message. Logic has three values: what compares with a missing property is unknown.
 *
 *     or         = and { OR and }
 *     and        = not { AND not }
 *     not        = NOT not | comparison
 *     comparison = term [ operator term | IS [NOT] NULL | [NOT] ( BETWEEN term AND term | IN ( term, ... ) | CONTAINS term | ... ) ]
 *     term       = property | 'text' | number | TRUE | FALSE | NULL | ( or )
 */
import { refuse } from "./Refusal.js"

type Value = string | number | boolean | undefined
type Properties = ReadonlyMap<string, string>
type Expression = (properties: Properties) => Value

const depthMax = 64
const token = /\s*('(?:[^']|'')*'|[-+]?(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?l?|[a-z_$][\w$.]*|<>|<=|>=|[=<>(),])/iy
const keywords = /^(AND|OR|NOT|BETWEEN|IN|IS|CONTAINS|STARTSWITH|ENDSWITH)$/i

const numberOf = (value: Value): number =>
  typeof value === "number" ? value : typeof value === "string" && value.trim() !== "" ? Number(value) : Number.NaN

const truthOf = (value: Value): boolean | undefined =>
  value === undefined || typeof value === "boolean" ? value : String(value).toLowerCase() === "true"

const isEqual = (left: Value, right: Value): boolean => {
  if (typeof left === "number" || typeof right === "number") return numberOf(left) === numberOf(right)
  return typeof left === "boolean" || typeof right === "boolean" ? truthOf(left) === truthOf(right) : left === right
}

const operators = new Map<string, (left: Value, right: Value) => boolean>([
  ["=", isEqual],
  ["<>", (left, right) => !isEqual(left, right)],
  ["<", (left, right) => numberOf(left) < numberOf(right)],
  ["<=", (left, right) => numberOf(left) <= numberOf(right)],
  [">", (left, right) => numberOf(left) > numberOf(right)],
  [">=", (left, right) => numberOf(left) >= numberOf(right)],
  ["CONTAINS", (left, right) => String(left).includes(String(right))],
  ["STARTSWITH", (left, right) => String(left).startsWith(String(right))],
  ["ENDSWITH", (left, right) => String(left).endsWith(String(right))]
])

const compared = (operator: string, left: Expression, right: Expression): Expression => {
  const compare = operators.get(operator) ?? refuse("filter", `invalid SQL92 filter: unexpected ${operator}`)
  return (properties) => {
    const [one, other] = [left(properties), right(properties)]
    return one === undefined || other === undefined ? undefined : compare(one, other)
  }
}

const negated =
  (inner: Expression): Expression =>
  (properties) => {
    const truth = truthOf(inner(properties))
    return truth === undefined ? undefined : !truth
  }

/** OR where one true part decides, AND where one false part does. */
const joined =
  (decisive: boolean, parts: ReadonlyArray<Expression>): Expression =>
  (properties) => {
    let result: boolean | undefined = !decisive
    for (const part of parts) {
      const truth = truthOf(part(properties))
      if (truth === decisive) return decisive
      if (truth === undefined) result = undefined
    }
    return result
  }

/** For an operand that is compared several times: nested, evaluating it anew each time would take exponential time. */
const shared = (operand: Expression, build: (operand: Expression) => Expression): Expression => {
  let value: Value
  const whole = build(() => value)
  return (properties) => {
    value = operand(properties)
    return whole(properties)
  }
}

const tokensOf = (text: string): Array<string> => {
  const tokens: Array<string> = []
  for (token.lastIndex = 0; token.lastIndex < text.length;) {
    const at = token.lastIndex
    tokens.push(token.exec(text)?.[1] ?? refuse("filter", `invalid SQL92 filter at character ${at + 1}`))
  }
  return tokens
}

class Parser {
  private at = 0
  private depth = 0

  constructor(private readonly tokens: ReadonlyArray<string>) {}

  whole(): Expression {
    const expression = this.or()
    return this.at === this.tokens.length ? expression : this.unexpected()
  }

  private unexpected(): never {
    return refuse("filter", `invalid SQL92 filter: unexpected ${this.tokens[this.at] ?? "end"}`)
  }

  private takes(word: string): boolean {
    const isNext = this.tokens[this.at]?.toUpperCase() === word
    if (isNext) this.at++
    return isNext
  }

  private expect(word: string): void {
    if (!this.takes(word)) this.unexpected()
  }

  private list(separator: string, part: () => Expression): ReadonlyArray<Expression> {
    const parts = [part()]
    while (this.takes(separator)) parts.push(part())
    return parts
  }

  private or(): Expression {
    const and = () =>
      joined(
        false,
        this.list("AND", () => this.not())
      )
    return joined(true, this.list("OR", and))
  }

  private not(): Expression {
    if (++this.depth > depthMax) refuse("filter", `invalid SQL92 filter: nested deeper than ${depthMax}`)
    const expression = this.takes("NOT") ? negated(this.not()) : this.comparison()
    this.depth--
    return expression
  }

  private comparison(): Expression {
    const left = this.term()
    if (this.takes("IS")) {
      const isNegated = this.takes("NOT")
      this.expect("NULL")
      return (properties) => (left(properties) === undefined) !== isNegated
    }
    if (this.takes("NOT")) return negated(this.predicate(left) ?? this.unexpected())
    return this.predicate(left) ?? left
  }

  private predicate(left: Expression): Expression | undefined {
    if (this.takes("BETWEEN")) {
      return shared(left, (value) => {
        const low = compared(">=", value, this.term())
        this.expect("AND")
        return joined(false, [low, compared("<=", value, this.term())])
      })
    }
    if (this.takes("IN")) {
      return shared(left, (value) => {
        this.expect("(")
        const parts = this.list(",", () => compared("=", value, this.term()))
        this.expect(")")
        return joined(true, parts)
      })
    }
    const operator = this.tokens[this.at]?.toUpperCase() ?? ""
    return operators.has(operator) && this.takes(operator) ? compared(operator, left, this.term()) : undefined
  }

  private term(): Expression {
    if (this.takes("(")) {
      const inner = this.or()
      this.expect(")")
      return inner
    }
    if (this.takes("TRUE")) return () => true
    if (this.takes("FALSE")) return () => false
    if (this.takes("NULL")) return () => undefined
    const word = this.tokens[this.at] ?? ""
    if (/^([=<>(),]|$)/.test(word) || keywords.test(word)) this.unexpected()
    this.at++
    if (/^[a-z_$]/i.test(word)) return (properties) => properties.get(word)
    const constant = word.startsWith("'") ? word.slice(1, -1).replaceAll("''", "'") : Number.parseFloat(word)
    return () => constant
  }
}

export const compileSql = (text: string): ((properties: Properties) => boolean) => {
  const expression = new Parser(tokensOf(text.trim())).whole()
  return (properties) => expression(properties) === true
}
