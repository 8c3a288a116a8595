/**
 * The messages of MQTT and AMQP as clients saw them: sent, acknowledged, arrived. A message that was never acknowledged may arrive or not.
 */
import type { VirtualWorld } from "../world/VirtualWorld.js"

export interface Promised {
  /** Receivers name the destinations that they are subscribed to. */
  readonly destination: string
  /** Acknowledged messages of one sequence arrive in the order in which they were sent. */
  readonly sequence?: string
  readonly isOnce?: boolean
  readonly delayMs?: number
}

export interface Message extends Promised {
  readonly label: string
  readonly number: number
  readonly sentMs: number
  isAcknowledged: boolean
}

export class Ledger {
  readonly messages = new Map<string, Message>()

  constructor(
    readonly world: VirtualWorld,
    readonly violation: (text: string) => void
  ) {}

  send(publisher: string, promised: Promised): Message {
    const number = this.messages.size
    const message = { ...promised, label: `${publisher}#${number}`, number, sentMs: this.world.nowMs, isAcknowledged: false }
    this.messages.set(message.label, message)
    return message
  }
}

const describe = ({ label, sentMs }: Message) => `${label} (sent at ${(sentMs / 1000).toFixed(4)})`

/** A session or a queue. */
export class Receiver {
  /** In the order of their first arrival. */
  private readonly arrived = new Set<Message>()
  /** An earlier connection may have held them while later ones were delivered. */
  private readonly redelivered = new Set<Message>()
  private sinceMs = Number.POSITIVE_INFINITY

  constructor(
    private readonly ledger: Ledger,
    private readonly name: string,
    private readonly destinations: ReadonlyArray<string>
  ) {}

  get isSubscribed(): boolean {
    return this.sinceMs !== Number.POSITIVE_INFINITY
  }

  /** It is owed what is sent from now on. */
  subscribed(): void {
    this.sinceMs = Math.min(this.sinceMs, this.ledger.world.nowMs)
  }

  /** `isOnce`: the protocol promises that for this delivery, if it does for the message. */
  arrive(label: string, { isOnce = false, isRedelivered = false } = {}): void {
    const { messages, violation, world } = this.ledger
    const message = messages.get(label)
    if (message === undefined || !this.destinations.includes(message.destination))
      return violation(`${this.name} got ${label}, which nobody sent to it`)
    if (isOnce && message.isOnce === true && this.arrived.has(message)) violation(`${this.name} got ${describe(message)} twice`)
    if (world.nowMs + 1 < message.sentMs + (message.delayMs ?? 0)) violation(`${this.name} got ${describe(message)} early`)
    if (isRedelivered && !this.arrived.has(message)) this.redelivered.add(message)
    this.arrived.add(message)
  }

  missing(): ReadonlyArray<string> {
    const lacking: Array<string> = []
    for (const message of this.ledger.messages.values()) {
      if (!this.arrived.has(message) && this.isOwed(message)) lacking.push(`${this.name} lacks ${describe(message)}`)
    }
    return lacking
  }

  judgeOrder(): void {
    const lastBySequence = new Map<string, Message>()
    for (const message of this.arrived) {
      if (message.sequence === undefined || !this.isOwed(message) || this.redelivered.has(message)) continue
      const last = lastBySequence.get(message.sequence)
      if (last !== undefined && last.number > message.number)
        return this.ledger.violation(`${this.name} got ${describe(message)} after ${describe(last)}`)
      lastBySequence.set(message.sequence, message)
    }
  }

  private isOwed({ destination, isAcknowledged, sentMs }: Message): boolean {
    return isAcknowledged && sentMs > this.sinceMs && this.destinations.includes(destination)
  }
}
