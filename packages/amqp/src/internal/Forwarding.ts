/**
 * The check of a message that the broker itself passes on to exchanges and streams: from the shared topics through `amq.topic`, or from an
 * exchange's history. It has entered before, so each destination's guards decide for that destination alone.
 *
 * Invariant: a refusal is logged and counted, and a publisher that still waits is told.
 */
import type { PendingTake } from "@effectmq/messaging/core/RouteTable"
import { delayedPrefix } from "@effectmq/messaging/Delayed"
import type { MessageReach, MessageSource } from "@effectmq/messaging/Interceptor"
import type { Message } from "@effectmq/messaging/Message"
import type { Pipeline } from "@effectmq/messaging/Pipeline"
import { systemTime } from "@effectmq/messaging/Time"
import { StorageError } from "@effectmq/storage/StorageError"
import type { AmqpMessage } from "../AmqpMessage.js"
import type { Admission } from "../exchanges/Route.js"
import { AmqpDraft } from "./AmqpDraft.js"
import { work, workUnits } from "./Work.js"

type Store = () => Promise<unknown>

export interface ForwardingPorts {
  readonly pipeline: Pipeline
  readonly tenant: string
  /** A destination did not get a message, and no dead-letter topic has it. */
  readonly countRefusal: (() => void) | undefined
}

/** Of a dead letter whose publisher cannot be refused any more. Its source waits meanwhile, so there is an end. */
const triesMax = 30
const retryMs = 1000

const notStored = new StorageError({ reason: "closed", message: "a dead letter was not stored" })

class ForwardedDraft extends AmqpDraft {
  constructor(
    message: AmqpMessage,
    reach: MessageReach,
    private readonly origin: Message | undefined
  ) {
    super(message, { rewritten: (topic) => origin?.topic ?? topic, reach: () => reach, mayUseKey: () => false, bodyBytesMax: 0 })
  }

  override get isTombstone(): boolean {
    return this.origin?.retain === true && this.payload?.length === 0
  }
}

export class Forwarding implements Admission {
  /** Several bindings may lead to one stream. */
  private readonly verdictsByTopic = new Map<string, boolean>()
  private readonly stores: Array<Store> = []
  private reason: string | undefined

  private constructor(
    private readonly ports: ForwardingPorts,
    private readonly source: MessageSource,
    private readonly message: AmqpMessage,
    private readonly origin: Message | undefined
  ) {}

  /** undefined while no destination of the tenant is guarded. `origin`: the message as the shared topics have it. */
  static of(ports: ForwardingPorts, message: AmqpMessage, origin?: Message): Forwarding | undefined {
    const { pipeline, tenant } = ports
    if (!pipeline.isActive) return undefined
    const from = { tenant, protocol: "amqp", cause: "publish", clientId: origin?.publisher ?? "", user: undefined } as const
    const source = { ...from, destination: message.exchange, isForwarded: true }
    return pipeline.applies(source) ? new Forwarding(ports, source, message, origin) : undefined
  }

  admits(kind: "exchange" | "topic", name: string): boolean {
    if (kind === "exchange")
      return this.check(name, { exchanges: [name], topics: [], skipsSubscribers: this.origin !== undefined })
    const verdict = this.verdictsByTopic.get(name) ?? this.check(name, { exchanges: [], topics: [name] })
    this.verdictsByTopic.set(name, verdict)
    return verdict
  }

  /** Once the route is found: stores what was diverted. Answers what to tell in place of `pending` when the queues have the message. */
  finish(pending?: PendingTake): PendingTake | undefined {
    const { reason, stores } = this
    if (reason !== undefined) pending?.refused?.(reason)
    if (stores.length === 0) return pending
    let openCount = stores.length + 1
    let firstError: StorageError | undefined
    const done = (error: StorageError | undefined): void => {
      firstError ??= error
      if (--openCount === 0) pending?.done(firstError)
    }
    const isAccepted = pending?.isAccepted === true
    // The publisher of a delayed message was acknowledged long ago too.
    const isDue = pending !== undefined && this.origin?.origin?.startsWith(delayedPrefix) === true
    for (const store of stores) this.store(store, isAccepted || isDue ? triesMax : 1, done)
    return pending && { isAccepted, isOnlyCopy: pending.isOnlyCopy === true, done }
  }

  private check(destination: string, reach: MessageReach): boolean {
    work.units += workUnits.method
    const draft = new ForwardedDraft(this.message, reach, this.origin)
    const refusal = this.ports.pipeline.intercept({ ...this.source, destination }, [draft])
    if (refusal === undefined) return true
    if (refusal.divert !== undefined) this.stores.push(refusal.divert)
    else {
      this.reason ??= refusal.reason
      this.ports.countRefusal?.()
    }
    return false
  }

  /** The pipeline logs each failure. */
  private store(store: Store, triesLeft: number, done: (error: StorageError | undefined) => void): void {
    store().then(
      () => done(undefined),
      () => {
        if (triesLeft > 1) return void systemTime.after(retryMs, () => this.store(store, triesLeft - 1, done))
        this.ports.countRefusal?.()
        done(notStored)
      }
    )
  }
}
