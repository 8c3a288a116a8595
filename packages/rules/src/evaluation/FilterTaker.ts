/**
 * Gives a rule what is published to one of its filters, in one tenant's space. To routing it is a store: a publisher of QoS 1 or 2 is
 * acknowledged when the outputs are stored, and a bound topic's position waits likewise. Other topics cost nothing.
 */
import type { MessageTaker, PendingTake, StreamBinding } from "@effectmq/messaging/routing/core/StreamBinding"
import { matchesFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import type { Message } from "@effectmq/messaging/messages/Message"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { indirectWork } from "@effectmq/metrics/core/IndirectWork"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { chainHeader } from "../core/Chain.js"
import type { Frame } from "../core/Frame.js"
import { eventInput, MessageInput } from "../core/Inputs.js"
import type { Source } from "../core/Source.js"
import { outageOf } from "../Connector.js"
import type { Evaluated, Origin, RunningRule } from "./RunningRule.js"
import { isHandledAtSource } from "../jobs/secondSite.js"

type Filter = Extract<Source, { readonly is: "filter" }>

const againMs = 1000

/** Rules on one topic share the parsed payload. */
let lastInput: MessageInput | undefined

export class FilterTaker implements MessageTaker {
  readonly isOnEveryNode = true
  readonly binding: StreamBinding

  private constructor(
    private readonly rule: RunningRule,
    private readonly space: TenantSpace,
    private readonly source: Filter,
    /** A message that several filters match is taken by the first. */
    private readonly earlier: ReadonlyArray<Filter>,
    /** Of the rule as it is defined now. */
    private readonly current: () => ReadonlyArray<FilterTaker>
  ) {
    this.binding = { topic: `\u0000rule/${rule.job.name}/${earlier.length}`, filter: source.filter, taker: this }
  }

  static allOf(rule: RunningRule, space: TenantSpace, current: () => ReadonlyArray<FilterTaker>): ReadonlyArray<FilterTaker> {
    const filters = rule.compiled.query.sources.filter((source) => source.is === "filter")
    return filters.map((source, at) => new FilterTaker(rule, space, source, filters.slice(0, at), current))
  }

  take(message: Message, pending: PendingTake | undefined): void {
    const { earlier, rule, source } = this
    for (let at = 0; at < earlier.length; at++)
      if (matchesFilter(earlier[at].filter, message.topic)) return pending?.done(undefined)
    if (pending?.record !== undefined) {
      const isHandled = isHandledAtSource(rule.job.host.metadata.image(), rule.job.tenant, pending.record, rule.job.settings)
      if (isHandled === true) return pending.done(undefined)
      if (isHandled === "unknown") return this.takeLater(message, pending)
    }
    const refusal = rule.job.sender.permissions === undefined ? undefined : rule.refusalOfFilter(source)
    if (refusal !== undefined) return this.refuse(message, pending, refusal)
    if (lastInput?.message !== message) lastInput = new MessageInput(message, this.space)
    const input = lastInput
    const frame = rule.frameOf(
      source.event === undefined ? input : eventInput(source.event, input.json(), message.publishedAtMs, this.space.nodeName)
    )
    const evaluated = rule.evaluate(frame)
    if (evaluated === undefined) pending?.done(undefined)
    else this.act(frame, evaluated, input, pending)
    // The publisher's turn pays for it.
    indirectWork.units += (evaluated === undefined ? 2 : 32) + frame.steps + ((message.payloadEnd - message.payloadStart) >> 5)
  }

  /** A message that will be acknowledged becomes a dead letter. The others are only counted. */
  private refuse(message: Message, pending: PendingTake | undefined, refusal: string): void {
    const { rule, space } = this
    if (pending !== undefined)
      return this.handle(new MessageInput(message, space), pending, (origin) => rule.keepUnread(origin, refusal))
    rule.job.tally.failed++
    rule.job.note(refusal)
  }

  private act(frame: Frame, evaluated: Evaluated, input: MessageInput, pending: PendingTake | undefined): void {
    this.handle(input, pending, (origin) => this.rule.act(frame, evaluated, origin))
  }

  /** Answers `pending` once `store` has stored the outputs or the dead letter. */
  private handle(input: MessageInput, pending: PendingTake | undefined, store: (origin: Origin) => Promise<void>): void {
    const { rule, space } = this
    const { headers, message, payload } = input
    const isAccepted = pending?.isAccepted === true
    const isAbandoned = () => space.streams.isStopped
    const chain = rule.job.chainOf(input.header(chainHeader), payload)
    const letter = { key: Buffer.from(message.topic), value: payload, headers }
    const take = { sinceMs: performance.now() }
    // A record of a bound topic already holds back the position of its own partition.
    if (pending?.record === undefined) rule.openTakes.add(take)
    const stored = () => {
      rule.openTakes.delete(take)
      pending?.done(undefined)
    }
    const failed = (error: unknown) => {
      rule.openTakes.delete(take)
      const outage = outageOf(error)
      rule.job.noteOutage(outage)
      if (pending?.isAccepted === true) return this.takeLater(message, pending)
      rule.job.tally.failed++
      pending?.done(definiteError({ reason: "full", message: `rule ${rule.job.name}: ${outage.message}` }))
    }
    store({ letter, source: message.topic, chain, isAccepted, isAbandoned }).then(stored, failed)
    if (rule.isCongested()) space.streams.noteCongested(message.publisher, rule)
  }

  private takeLater(message: Message, pending: PendingTake): void {
    this.space.time.after(againMs, () => this.again(message, pending))
  }

  /** Where the space has stopped it stays unanswered, and is read again from its topic. */
  private again(message: Message, pending: PendingTake): void {
    if (this.space.streams.isStopped) return
    const taker = this.current().find(({ source }) => matchesFilter(source.filter, message.topic))
    if (taker === undefined) pending.done(undefined)
    else taker.take(message, pending)
  }
}
