/**
 * The ledger across hops: where each message has ended, whichever way it took.
 */
import type { Message } from "../../cluster/Ledger.js"
import type { Run } from "../../cluster/Run.js"

export type Fate = "delivered" | "stored" | "dead-lettered" | "expired"

export class Fates {
  /** The fates that each message may have, until it has one. */
  private readonly allowedByOpenMessage = new Map<Message, ReadonlyArray<Fate>>()

  constructor(private readonly run: Run) {}

  /** `way` names the hops that the message is sent through. */
  send(way: string, allowed: ReadonlyArray<Fate>): Message {
    const message = this.run.ledger.send(way, { destination: way })
    this.allowedByOpenMessage.set(message, allowed)
    return message
  }

  /** A message can be seen again after a failover or a retry. Only its first fate counts. */
  end(label: string, fate: Fate): void {
    const { run } = this
    const message = run.ledger.messages.get(label)
    if (message === undefined) return run.violation(`${label} is ${fate}, although no client has sent it`)
    const allowed = this.allowedByOpenMessage.get(message)
    if (allowed === undefined) return
    if (!allowed.includes(fate)) return run.violation(`${label} is ${fate}, and not ${allowed.join(" or ")}`)
    this.allowedByOpenMessage.delete(message)
    run.count(`${message.destination}: ${fate}`)
  }

  missing(): ReadonlyArray<string> {
    const open = [...this.allowedByOpenMessage.keys()].filter(({ isAcknowledged }) => isAcknowledged)
    return open.map(({ label, sentMs }) => `${label} (sent at ${(sentMs / 1000).toFixed(4)}) is nowhere`)
  }
}
