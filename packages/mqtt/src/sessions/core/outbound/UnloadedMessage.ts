/**
 * Replaces a large message that is in flight to an offline client, when such messages fill their share of the memory. The log has the message, and it is read again when
 * its turn comes after the client's return.
 *
 * Invariant: an `UnloadedMessage` has no payload, so it is never sent, stored, carried in a move or reported in an event.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { Message } from "@effectmq/messaging/messages/Message"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import type { Time } from "@effectmq/runtime/clock/Time"
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import type { Pace } from "@effectmq/runtime/memory/Pace"
import type { Delivery } from "./Delivery.js"
import type { Receiver } from "./Receiver.js"

/** A smaller message is not worth a read of its own. */
export const unloadedBytesMin = 4096

const noBytes = Buffer.alloc(0)

type Envelope = Pick<Message, "expiresAtMs" | "publishedAtMs" | "publisher" | "qos" | "retain" | "topic">

export class UnloadedMessage extends Message {
  isLoading = false

  constructor(
    { expiresAtMs, publishedAtMs, publisher, qos, retain, topic }: Envelope,
    /** The size of the payload that it lacks; 0 if that is unknown. */
    readonly payloadBytes: number
  ) {
    super(topic, noBytes, 0, 0, qos, retain, undefined, publishedAtMs, expiresAtMs, publisher, undefined)
  }

  override compact(): Message {
    return this
  }
}

export const unloadedOf = (message: Message): UnloadedMessage =>
  new UnloadedMessage(message, message.payloadEnd - message.payloadStart)

/** The message of a delivery, unless it is unloaded or gone. */
export const loadedMessageOf = ({ message }: Delivery): Message | undefined =>
  message instanceof UnloadedMessage ? undefined : message

/** A shared group may pass a delivery's message on to another member, so that message must stay. */
export const canUnload = (delivery: Delivery): boolean => {
  const { group, source, state } = delivery
  if (source < 0 || group !== undefined || (state !== "sent" && state !== "unsent")) return false
  return (loadedMessageOf(delivery)?.sizeBytes ?? 0) >= unloadedBytesMin
}

/** Reads one message at a time, so that a fleet that returns at once is not given all its messages at once. */
class Loads {
  private readonly waiting = new Fifo<(done: () => void) => void>()
  private isBusy = false

  constructor(
    private readonly time: Time,
    private readonly intake: Pace
  ) {}

  add(load: (done: () => void) => void): void {
    this.waiting.push(load)
    if (!this.isBusy) this.next()
  }

  private readonly next = (): void => {
    this.isBusy = this.waiting.size > 0
    if (this.isBusy) inTurnWithRoom("mqtt.reload", () => this.intake.run(() => this.waiting.shift()?.(this.next)), this.time)
  }
}

const loadsBySpace = new WeakMap<TenantSpace, Loads>()

interface Sender {
  readonly output: object | undefined
  restoreMessage(delivery: Delivery, message: Message | undefined): void
}

/** Returns whether the delivery has to wait for its message. If so, `session.roomAgain` is called when it has it, or has lost it to retention. */
export const reload = (space: TenantSpace, delivery: Delivery, sender: Sender, session: Pick<Receiver, "roomAgain">): boolean => {
  const { message: unloaded, offset, source } = delivery
  if (!(unloaded instanceof UnloadedMessage)) return false
  if (unloaded.isLoading) return true
  unloaded.isLoading = true
  const loads = loadsBySpace.get(space) ?? new Loads(space.time, space.log.budget.intake)
  loadsBySpace.set(space, loads)
  loads.add((done) =>
    space.log.fetch(source, offset, (message) => {
      unloaded.isLoading = false
      space.log.budget.intake.take(message?.sizeBytes ?? 0)
      done()
      if (sender.output === undefined) return
      sender.restoreMessage(delivery, message)
      session.roomAgain()
    })
  )
  return true
}
