/**
 * Brings this group's retained messages to their holders in a layout. That covers a new group, an owner that returns after an outage,
 * and the upgrade from release 0.6.0, where every group stored all of them.
 *
 * Invariant: a message is dropped here only after every group has said that it has handed over all of its own.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { isNodeFigure } from "../../topics/core/TopicFilter.js"
import { appendMessage, appendRemoval } from "../../messages/MessageRecord.js"
import type { Retained } from "../../retained/Retained.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { RetainedLayout } from "./RetainedLayout.js"

export interface HandoverParts {
  readonly groupId: number
  readonly time: Time
  /** Calls back with every tenant that may have retained messages here, once all are open. */
  withStores(use: (stores: ReadonlyArray<readonly [tenant: string, retained: Retained]>) => void): void
  merge(groupId: number, tenant: string, batch: Buffer, done: () => void): void
}

/** One round looks at this many messages and sends about this much. The next one begins when the holders have stored it. */
const roundCountMax = 4096
const roundBytesMax = 1024 * 1024

/** Yields a function that starts waiting, and calls back when the next step may run. */
type Steps = Generator<(goOn: () => void) => void>

export class RetainedHandover {
  isHandedOver = false
  private isStopped = false
  /** The stores that have messages which this group does not hold in the layout. */
  private readonly surplus = new Set<Retained>()

  constructor(
    private readonly layout: RetainedLayout,
    private readonly parts: HandoverParts
  ) {}

  start(done: () => void): void {
    this.parts.withStores((stores) =>
      this.run(this.sendAll(stores), () => {
        this.isHandedOver = true
        done()
      })
    )
  }

  get hasSurplus(): boolean {
    return this.surplus.size > 0
  }

  dropSurplus(): void {
    const stores = [...this.surplus]
    this.surplus.clear()
    this.run(this.dropAll(stores), () => {})
  }

  stop(): void {
    this.isStopped = true
  }

  private run(steps: Steps, done: () => void): void {
    if (this.isStopped) return
    const step = steps.next()
    if (step.done === true) done()
    else step.value(() => this.parts.time.afterTick(() => this.run(steps, done)))
  }

  private *sendAll(stores: ReadonlyArray<readonly [string, Retained]>): Steps {
    const { layout, parts } = this
    const builders = new Map<number, RecordBatchBuilder>()
    let [count, bytes] = [0, 0]
    const sendRound = (tenant: string) => (goOn: () => void) => {
      let open = 1
      const stored = () => --open === 0 && goOn()
      for (const [groupId, builder] of builders) {
        if (builder.count === 0) continue
        open++
        parts.merge(groupId, tenant, builder.finish(), stored)
      }
      ;[count, bytes] = [0, 0]
      stored()
    }
    for (const [tenant, retained] of stores) {
      for (const [topic, content] of retained.contents()) {
        const holders = isNodeFigure(topic) ? [parts.groupId] : layout.holdersOf(topic)
        if (typeof content !== "number" && !holders.includes(parts.groupId)) this.surplus.add(retained)
        for (const groupId of holders) {
          if (groupId === parts.groupId) continue
          const builder = builders.get(groupId) ?? new RecordBatchBuilder()
          builders.set(groupId, builder)
          if (typeof content === "number") appendRemoval(builder, topic, content)
          else appendMessage(builder, content)
          bytes += typeof content === "number" ? topic.length : content.sizeBytes
        }
        if (++count >= roundCountMax || bytes >= roundBytesMax) yield sendRound(tenant)
      }
      if (bytes > 0) yield sendRound(tenant)
    }
  }

  private *dropAll(stores: ReadonlyArray<Retained>): Steps {
    const { layout, parts } = this
    let count = 0
    for (const retained of stores) {
      for (const [topic] of retained.contents()) {
        if (!isNodeFigure(topic) && !layout.holdersOf(topic).includes(parts.groupId)) retained.discard(topic)
        if (++count % roundCountMax === 0) yield (goOn) => retained.whenDurable(goOn)
      }
    }
  }
}
