/**
 * Counts and logs the messages that the broker has read and not stored, where no confirm tells their publisher so.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import * as Effect from "effect/Effect"

/** `cause` is one of a few fixed texts. `subject` is the queue, exchange, virtual host or connection that it applies to. */
export type ReportDrop = (cause: string, subject: string) => void

export const afterClose = "the broker had closed their connection"

const gatherMs = 1000

export class DroppedMessages {
  total = 0
  private readonly unloggedByCause = new Map<string, { count: number; readonly example: string }>()

  constructor(
    private readonly time: Time,
    private readonly run: (effect: Effect.Effect<void>) => void
  ) {}

  readonly report: ReportDrop = (cause, subject) => {
    this.total++
    if (this.unloggedByCause.size === 0) this.time.after(gatherMs, () => this.run(this.log))
    const unlogged = this.unloggedByCause.get(cause)
    if (unlogged === undefined) this.unloggedByCause.set(cause, { count: 1, example: subject })
    else unlogged.count++
  }

  readonly log: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    for (const [cause, fields] of this.unloggedByCause) {
      this.unloggedByCause.delete(cause)
      yield* Effect.annotateLogs(Effect.logWarning("AMQP messages without confirms were dropped"), { cause, ...fields })
    }
  })
}
