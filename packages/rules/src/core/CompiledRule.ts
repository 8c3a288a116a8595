/**
 * A rule's query and actions together: from a message to all that is to be published for it.
 *
 * Each output names the rules that led to it. A rule stops at a message that it has led to itself, and a chain has at most eight.
 */
import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import type { Rule } from "@effectmq/schemas/metadata/Rule"
import { stableJson } from "@effectmq/schemas/json/StableJson"
import { Action, type Outgoing, sizeOf } from "./Action.js"
import { type Chain, type ChainSigner, chainSigner, isOutputMark, markOf } from "./Chain.js"
import type { Frame } from "./Frame.js"
import { Query } from "./Query.js"
import { isTombstone } from "./tombstones.js"
import { type Fields, fail, limits, RuleError } from "./Values.js"

const chainMax = 8

export const messageOf = (error: unknown): string =>
  error instanceof RuleError || error instanceof Error ? error.message : String(error)

export class CompiledRule {
  readonly query: Query
  /** Stands for the rule in chains. */
  readonly mark: string
  private readonly actions: ReadonlyArray<Action>
  /** For each action, a hash of its definition and of the query. */
  private readonly actionKeys: ReadonlyArray<string>
  /** The chain of the latest message. Most messages of a rule come with the same one. */
  private latest: { readonly before: Chain; readonly sign: ChainSigner } | undefined

  /** @throws RuleError */
  constructor(private readonly rule: Pick<Rule, "sql" | "actions" | "user" | "run">) {
    this.query = new Query(rule.sql)
    this.mark = markOf(rule.run)
    this.actions = rule.actions.map((action) => new Action(action, rule.user !== undefined, this.query.selection))
    const texts = rule.actions.map((action) => stableJson(action))
    this.actionKeys = texts.map((text, at) => sourceIdOf(rule.sql, text, texts.slice(0, at).filter((one) => one === text).length))
  }

  /** Runs the query. A tombstone that all actions pass on needs no selected fields, so they may fail on it. @throws RuleError */
  outputsOf(frame: Frame): ReadonlyArray<Fields> {
    const { actions, query } = this
    try {
      return query.run(frame)
    } catch (error) {
      const isPassedOn = actions.length > 0 && actions.every(({ passesTombstones }) => passesTombstones) && isTombstone(frame)
      if (isPassedOn && query.accepts(frame)) return [{}]
      throw error
    }
  }

  /**
   * Identifies the element of `render` at this index among those of its message. The index alone does not, because an edited rule keeps its
   * run and may read a record again.
   */
  outputKeyOf(index: number): string {
    const { actionKeys } = this
    return `${actionKeys[index % actionKeys.length]}${Math.floor(index / actionKeys.length)}`
  }

  /** `before`: the verified chain that the message came with. @throws RuleError */
  render(frame: Frame, outputs: ReadonlyArray<Fields>, before: Chain): ReadonlyArray<Outgoing> {
    const sign = this.signerAfter(before)
    const outgoing: Array<Outgoing> = []
    for (const output of outputs) {
      frame.output = output
      for (const action of this.actions) {
        const one = action.render(frame, sign)
        frame.outgoingBytes += sizeOf(one)
        if (frame.outgoingBytes > limits.outgoingBytesMax) fail(`the outputs have more than ${limits.outgoingBytesMax} bytes`)
        outgoing.push(one)
      }
    }
    return outgoing
  }

  /** @throws RuleError */
  private signerAfter(before: Chain): ChainSigner {
    const { latest } = this
    if (latest?.before.length === before.length && latest.before.every((mark, at) => mark === before[at])) return latest.sign
    if (before.includes(this.mark)) fail("loop detected: the message comes from this rule")
    if (before.filter(isOutputMark).length >= chainMax) {
      fail(`loop detected: the message has passed through ${chainMax} rules`)
    }
    this.latest = { before, sign: chainSigner([...before, this.mark], this.rule.run) }
    return this.latest.sign
  }
}
