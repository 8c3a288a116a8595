/**
 * The check of a message that the broker itself passes on to exchanges and streams: from the shared topics through `amq.topic`, or from an
 * exchange's history. It has entered before, so each destination's guards decide for that destination alone.
 *
 * Invariant: a refusal is logged and counted, and a publisher that still waits is told.
 */
import type { PendingTake } from "@effectmq/messaging/routing/core/StreamBinding"
import type { MessageReach, MessageSource } from "@effectmq/messaging/Interceptor"
import type { Message } from "@effectmq/messaging/messages/Message"
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { Admission } from "./Route.js"
import { AmqpDraft } from "../messages/AmqpDraft.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"

type Store = () => Promise<unknown>

export interface ForwardingPorts {
  readonly pipeline: Pipeline
  readonly tenant: string
  /** A destination did not get a message, and no dead-letter topic has it. */
  readonly countRefusal: (() => void) | undefined
}

/** What a check needs of the message as the shared topics have it. */
export type Origin = Pick<Message, "topic" | "publisher" | "retain">

/** An exchange, or the topic of the stream `queue`. */
export interface Destination {
  readonly kind: "exchange" | "topic"
  readonly name: string
  readonly queue?: string | undefined
}

/** Takes over a message that the destination has diverted and that could not be stored. `done`: its source need not hold it any more. */
export type KeepDiverted = (destination: Destination, done: () => void) => void

const notStored = definiteError({ reason: "closed", message: "a dead letter was not stored" })

class ForwardedDraft extends AmqpDraft {
  constructor(
    message: AmqpMessage,
    reach: MessageReach,
    private readonly origin: Origin | undefined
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
  private readonly stores: Array<readonly [Destination, Store]> = []
  private reason: string | undefined

  private constructor(
    private readonly ports: ForwardingPorts,
    private readonly source: MessageSource,
    private readonly message: AmqpMessage,
    private readonly origin: Origin | undefined
  ) {}

  /** undefined while no destination of the tenant is guarded. `origin`: the message as the shared topics have it. */
  static of(ports: ForwardingPorts, message: AmqpMessage, origin?: Origin): Forwarding | undefined {
    const { pipeline, tenant } = ports
    if (!pipeline.isActive) return undefined
    const from = { tenant, protocol: "amqp", cause: "publish", clientId: origin?.publisher ?? "", user: undefined } as const
    const source = { ...from, destination: message.exchange, isForwarded: true }
    return pipeline.applies(source) ? new Forwarding(ports, source, message, origin) : undefined
  }

  admits(kind: "exchange" | "topic", name: string, queue?: string): boolean {
    if (kind === "exchange")
      return this.check({ kind, name }, { exchanges: [name], topics: [], skipsSubscribers: this.origin !== undefined })
    const verdict = this.verdictsByTopic.get(name) ?? this.check({ kind, name, queue }, { exchanges: [], topics: [name] })
    this.verdictsByTopic.set(name, verdict)
    return verdict
  }

  /**
   * Once the route is found: stores what was diverted. Answers what to tell in place of `pending` when the queues have the message.
   * Without `keep`, a failure to store is an error for `pending`.
   */
  finish(pending?: PendingTake, keep?: KeepDiverted): PendingTake | undefined {
    const { reason, stores } = this
    if (reason !== undefined) pending?.refused?.(reason)
    if (stores.length === 0) return pending
    let openCount = stores.length + 1
    let firstError: StorageError | undefined
    const done = (error?: StorageError): void => {
      firstError ??= error
      if (--openCount === 0) pending?.done(firstError)
    }
    for (const [destination, store] of stores) {
      // The pipeline logs each failure.
      const failed = (): void => {
        if (keep !== undefined) return keep(destination, done)
        this.ports.countRefusal?.()
        done(notStored)
      }
      store().then(() => done(), failed)
    }
    return pending && { isAccepted: pending.isAccepted === true, isOnlyCopy: pending.isOnlyCopy === true, done }
  }

  private check(destination: Destination, reach: MessageReach): boolean {
    work.units += workUnits.method
    const draft = new ForwardedDraft(this.message, reach, this.origin)
    const refusal = this.ports.pipeline.intercept({ ...this.source, destination: destination.name }, [draft])
    if (refusal === undefined) return true
    if (refusal.divert !== undefined) this.stores.push([destination, refusal.divert])
    else {
      this.reason ??= refusal.reason
      this.ports.countRefusal?.()
    }
    return false
  }
}
