/**
 * Stands in for the connection of a session that is moving. The session counts as connected, so it keeps its will and its shared subscriptions.
 * Messages of QoS 0 wait here, and the others in the session.
 */
import type { Message, QoS } from "@effectmq/messaging/messages/Message"
import { Delivery, notStored } from "../sessions/core/outbound/Delivery.js"
import type { Session } from "../sessions/core/Session.js"
import type { SessionOutput } from "../sessions/core/SessionPorts.js"
import type { SessionRegistry } from "../sessions/SessionRegistry.js"
import { endedByReason } from "../connections/endedByReason.js"

/** For all parked clients of a group. Further messages of QoS 0 are dropped and counted, as for a slow reader. */
const waitingBytesMax = 32 * 1024 * 1024
const deliveryBytes = 256

/** The parked clients of one activation. */
export class Parking {
  readonly clients = new Set<ParkedClient>()
  waitingBytes = 0
}

export class ParkedClient implements SessionOutput {
  readonly accepted = true
  readonly isMoving = true
  readonly waiting: Array<Delivery> = []
  /** The packet identifiers whose PUBREL waits for the connection. */
  readonly releases = new Set<number>()

  constructor(
    readonly session: Session,
    readonly receiveMaximum: number,
    private readonly registry: SessionRegistry,
    private readonly parking: Parking
  ) {
    parking.clients.add(this)
  }

  get saturated(): boolean {
    return this.parking.waitingBytes >= waitingBytesMax
  }

  publish(
    message: Message,
    qos: QoS,
    _packetId: number,
    _dup: boolean,
    retain: boolean,
    ids: Delivery["subscriptionIds"]
  ): boolean {
    this.waiting.push(new Delivery(message.compact(), qos, retain, ids, undefined, notStored, -1))
    this.parking.waitingBytes += message.sizeBytes + deliveryBytes
    return true
  }

  pubrel(packetId: number): void {
    this.releases.add(packetId)
  }

  /** The connection reads the rates when it resumes. */
  followRate(): void {}

  /** The connection is closed when it arrives and finds no parked client. */
  end(reasonCode?: number): void {
    this.leave()
    this.registry.closed(this.session, this, reasonCode === undefined ? "connection-lost" : endedByReason(reasonCode), true)
  }

  /** Returns the messages that have waited. */
  leave(): ReadonlyArray<Delivery> {
    this.parking.clients.delete(this)
    for (const { sizeBytes } of this.waiting) this.parking.waitingBytes -= sizeBytes + deliveryBytes
    return this.waiting.splice(0)
  }
}
