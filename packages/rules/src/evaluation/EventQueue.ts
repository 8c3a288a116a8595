/**
 * Gives events to the rules that read them, apart from the work that caused them.
 *
 * Invariant: nothing waits for a rule. Events wait in a bounded queue, and those that do not fit are counted as skipped.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import type { Input } from "../core/Frame.js"
import { filtersOfEvent } from "../core/Source.js"
import { outageOf } from "../Connector.js"
import type { Origin, RunningRule } from "./RunningRule.js"

export interface Event {
  readonly name: string
  readonly sizeBytes: number
  /** Is called once for all rules. */
  input(): Input
  originFor(rule: RunningRule): Origin
}

const setting = "limits.rules.eventBytesMax"
const eventOverheadBytes = 512

const noteSkipped = ({ job }: RunningRule, count: number): void => {
  job.tally.skipped += count
  job.note(`events were skipped because too many were pending: see ${setting}`)
}

export class EventQueue {
  private readonly rulesByEvent = new Map<string, Map<string, RunningRule>>()
  private readonly skippedByEvent = new Map<string, number>()
  private readonly waiting = new Fifo<Event>()
  private waitingBytes = 0
  private isWorking = false

  /** `what` names the events in errors. */
  constructor(
    private readonly kind: "outcome" | "access",
    private readonly what: string
  ) {}

  get isRead(): boolean {
    return this.rulesByEvent.size > 0
  }

  hasReader(event: string): boolean {
    return this.rulesByEvent.has(event)
  }

  /** Replaces or removes the rule of this key. */
  set(key: string, rule: RunningRule | undefined): void {
    const { rulesByEvent } = this
    for (const [event, rules] of rulesByEvent) if (rules.delete(key) && rules.size === 0) rulesByEvent.delete(event)
    for (const source of rule?.compiled.query.sources ?? []) {
      if (source.is !== this.kind || !("event" in source)) continue
      const { event } = source
      rulesByEvent.set(event, (rulesByEvent.get(event) ?? new Map()).set(key, rule))
    }
  }

  /** `make` is called only if the event is read and has room. */
  add(name: string, make: () => Event): void {
    const [rule] = this.rulesByEvent.get(name)?.values() ?? []
    if (rule === undefined) return
    if (!this.isWorking) void this.work()
    const isFull = this.waitingBytes > rule.job.host.budget.of.ruleEvents.capped(rule.job.host.currentSettings()[setting])
    if (isFull) return void this.skippedByEvent.set(name, 1 + (this.skippedByEvent.get(name) ?? 0))
    const event = make()
    this.waitingBytes += event.sizeBytes + eventOverheadBytes
    this.waiting.push(event)
  }

  private async work(): Promise<void> {
    this.isWorking = true
    const steps = new Steps("rules.events")
    steps.takesFullSteps = true
    await steps.pause()
    for (let event = this.waiting.shift(); event !== undefined; event = this.waiting.shift()) {
      this.waitingBytes -= event.sizeBytes + eventOverheadBytes
      const input = event.input()
      const skipped = this.skippedByEvent.get(event.name) ?? 0
      this.skippedByEvent.delete(event.name)
      for (const rule of this.rulesByEvent.get(event.name)?.values() ?? []) {
        if (skipped > 0) noteSkipped(rule, skipped)
        this.give(rule, input, event)
        if (steps.isTimeOver()) await steps.pause()
      }
    }
    for (const [name, skipped] of this.skippedByEvent) {
      for (const rule of this.rulesByEvent.get(name)?.values() ?? []) noteSkipped(rule, skipped)
    }
    this.skippedByEvent.clear()
    this.isWorking = false
  }

  private give(rule: RunningRule, input: Input, event: Event): void {
    const { job } = rule
    const failed = (reason: string) => {
      job.tally.failed++
      job.note(reason)
    }
    const refusal = job.refusalToRead(this.what, (permissions) =>
      filtersOfEvent(event.name).every((filter) => (permissions.quietly ?? permissions).subscribe(filter))
    )
    if (refusal !== undefined) return failed(refusal)
    const frame = rule.frameOf(input)
    const evaluated = rule.evaluate(frame)
    if (evaluated !== undefined)
      rule.act(frame, evaluated, event.originFor(rule)).catch((error) => failed(outageOf(error).message))
  }
}
