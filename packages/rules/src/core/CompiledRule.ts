/**
 * A rule's query and actions together: from a message to all that is to be published for it.
 *
 * Each output names the rules that led to it. A rule stops at a message that it has led to itself, and a chain has at most eight.
 */
import type { Rule } from "@effectmq/schemas/metadata/Rule"
import { Action, type Outgoing, sizeOf } from "./Action.js"
import type { Frame } from "./Frame.js"
import { marksHeader } from "./Inputs.js"
import { Query } from "./Query.js"
import { type Fields, fail, limits, RuleError } from "./Values.js"

const chainMax = 8

export const messageOf = (error: unknown): string =>
  error instanceof RuleError || error instanceof Error ? error.message : String(error)

export class CompiledRule {
  readonly query: Query
  private readonly actions: ReadonlyArray<Action>

  /** @throws RuleError */
  constructor(private readonly rule: Pick<Rule, "sql" | "actions" | "user" | "run">) {
    this.query = new Query(rule.sql)
    this.actions = rule.actions.map((action) => new Action(action, rule.user !== undefined))
  }

  /** `marks`: the header that the message came with. @throws RuleError */
  render(frame: Frame, outputs: ReadonlyArray<Fields>, marks: string | undefined): ReadonlyArray<Outgoing> {
    const { run } = this.rule
    const before = marks?.split(",", chainMax) ?? []
    if (before.includes(run)) fail("a loop is stopped: the message comes from this rule")
    if (before.length >= chainMax) fail(`a loop is stopped: the message has come through ${chainMax} rules`)
    const header = { name: marksHeader, value: [...before.map((mark) => mark.slice(0, run.length)), run].join(",") }
    const outgoing: Array<Outgoing> = []
    for (const output of outputs) {
      frame.output = output
      for (const action of this.actions) {
        const one = action.render(frame, header)
        frame.outgoingBytes += sizeOf(one)
        if (frame.outgoingBytes > limits.outgoingBytesMax) fail(`the outputs have more than ${limits.outgoingBytesMax} bytes`)
        outgoing.push(one)
      }
    }
    return outgoing
  }
}
