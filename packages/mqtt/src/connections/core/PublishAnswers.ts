/**
 * What the broker owes a client for its publishes: PUBACK or PUBREC, in the order of the PUBLISH packets. Storage answers here, in an
 * order of its own; from here the packet goes straight to the connection.
 */
import { type Acknowledger, outOfOrder } from "@effectmq/messaging/routing/Publish"
import type { Connection } from "@effectmq/network/connections/Connection"
import { type StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { encodePuback, encodePubrec } from "../../codec/Acknowledgement.js"
import type { Diagnostics, ProtocolVersion } from "../../codec/Packets.js"
import { ReasonCode } from "../../codec/ReasonCode.js"
import { type AckKind, AckQueue, type AckSender } from "./AckQueue.js"
import type { InboundUse } from "../../sessions/core/InboundQos2.js"
import type { Session } from "../../sessions/core/Session.js"
import { UnsentRefusals } from "./UnsentRefusals.js"

/** The connection that the publishes came by. */
export interface PublisherConnection {
  readonly connection: Connection
  readonly context: { readonly counters: { acknowledgementsSent: number } }
  readonly version: ProtocolVersion
  readonly state: string
  readonly packetSizeMax?: number
  readonly problemInformation?: boolean
  /** Whose publishes they are, also when the connection has left it. */
  readonly owner: Session | undefined
  end(reasonCode: number, reasonString: string): void
}

const reasonLengthMax = 500

export class PublishAnswers implements Acknowledger, AckSender {
  private readonly queue = new AckQueue()
  /** Called once, when no more than `roomAt` are owed. */
  private onRoom: (() => void) | undefined = undefined
  private roomAt = 0
  private reasonsByToken: Map<number, string> | undefined = undefined
  private refusalsByToken: Map<number, number> | undefined = undefined
  unsentRefusals: UnsentRefusals | undefined = undefined

  constructor(private readonly publisher: PublisherConnection) {}

  get owed(): number {
    return this.queue.size
  }

  get oldestOwed(): number | undefined {
    return this.queue.oldest
  }

  /** Of these, those for QoS 1. */
  get owedPubacks(): number {
    return this.queue.pubacks
  }

  /** A PUBLISH to be answered; gives its token. */
  begin(packetId: number, kind: AckKind): number {
    return this.queue.begin(packetId, kind)
  }

  /** The answer may go as soon as it is its turn. */
  finish(token: number, reasonCode: number): void {
    if (this.publisher.state !== "connected") return
    this.queue.finish(token, reasonCode, this)
    if (this.onRoom === undefined || this.queue.size > this.roomAt) return
    const { onRoom } = this
    this.onRoom = undefined
    onRoom()
  }

  /** Gives the answer a Reason String, if the packet has room for it [MQTT-3.4.2-2]. Before `finish`. */
  explain(token: number, reason: string): void {
    this.reasonsByToken ??= new Map()
    // Control characters make a packet malformed [MQTT5 1.5.4].
    this.reasonsByToken.set(token, reason.slice(0, reasonLengthMax).replace(/[\p{Cc}\p{Noncharacter_Code_Point}]/gu, " "))
  }

  private diagnosticsOf(token: number): Diagnostics | undefined {
    const reasonString = this.reasonsByToken?.get(token)
    if (reasonString === undefined) return undefined
    this.reasonsByToken?.delete(token)
    return { reasonString }
  }

  whenRoom(roomAt: number, onRoom: () => void): void {
    this.roomAt = roomAt
    this.onRoom = onRoom
  }

  /** The publish is refused before anybody has taken it: its identifier is free again. */
  drop(token: number): void {
    if (this.queue.kind(token) === "pubrec") this.publisher.owner?.inbound.release(this.queue.packetId(token))
  }

  /** The same answer as to the publish that came first, as soon as that has one. `mustRetry`: the answer is the end of the connection. */
  repeat(token: number, reasonCode: number, mustRetry = false): void {
    if (mustRetry) this.askForRetry(reasonCode)
    else this.answer(token, reasonCode)
  }

  /** A failure code would tell the client that the message is not stored. Without an answer it sends the message again [MQTT-4.4.0-1]. */
  private askForRetry(reasonCode: number): void {
    if (this.publisher.state === "connected") this.publisher.end(reasonCode, "it is unknown whether the message was stored")
  }

  // --- Acknowledger: the broker has taken the publish over, or failed to. The connection may be gone by then; the session may not.

  acknowledged(token: number, given: StorageError | undefined, matched: number, source: number): void {
    // A restart counts a logged message as received. After a refusal, it would drop the next message with this identifier as a repeat.
    const mustNotRefuse = source >= 0 && this.queue.kind(token) === "pubrec" && this.publisher.owner?.durable === true
    const error = given !== undefined && mustNotRefuse ? withUnknownOutcome(given) : given
    const use = error !== undefined && this.queue.kind(token) === "pubrec" ? this.keepForRetry(token, error) : undefined
    if (error !== undefined && (error.isOutcomeUnknown === true || use?.failure === "unknown")) this.askForRetry(failure(error))
    // Nobody subscribed is a success that version 5 can tell [MQTT5 3.4.2.1].
    const passed = matched === 0 ? ReasonCode.noMatchingSubscribers : ReasonCode.success
    const refusal = this.refusalsByToken?.get(token)
    if (refusal !== undefined) this.refusalsByToken?.delete(token)
    const reasonCode = error !== undefined ? failure(error) : (refusal ?? passed)
    if (error !== undefined && use === undefined && this.queue.kind(token) === "pubrec") this.noteRefusal(token, reasonCode)
    if (this.queue.kind(token) === "pubrec") this.received(this.queue.packetId(token), token, reasonCode, source >= 0)
    else this.answer(token, reasonCode)
  }

  private noteRefusal(token: number, reasonCode: number): void {
    const topic = this.publisher.owner?.inbound.get(this.queue.packetId(token))?.topic
    if (topic !== undefined) (this.unsentRefusals ??= new UnsentRefusals()).add(token, topic, reasonCode)
  }

  /** Older clients have no way to hear of it. */
  refused(token: number, reason: string, isOverLimit = false): void {
    if (this.publisher.version !== 5) return
    this.refusalsByToken ??= new Map()
    this.refusalsByToken.set(token, isOverLimit ? ReasonCode.quotaExceeded : ReasonCode.payloadFormatInvalid)
    if (this.publisher.problemInformation === true) this.explain(token, reason)
  }

  storedInPart(token: number): void {
    const use = this.publisher.owner?.inbound.get(this.queue.packetId(token))
    if (use !== undefined) use.isStoredInPart = true
  }

  wouldOvertake(token: number): boolean {
    const inbound = this.queue.kind(token) === "pubrec" ? this.publisher.owner?.inbound : undefined
    const retriesBefore = inbound?.get(this.queue.packetId(token))?.retriesBefore
    return retriesBefore !== undefined && retriesBefore !== inbound?.retryCount
  }

  whenOriginDurable(_token: number, write: () => void): void {
    const { owner } = this.publisher
    if (owner?.durable === true && !owner.ended) owner.whenDurable(owner.inbound.holdWrite(write))
    else write()
  }

  deliverLater(token: number, deliver: () => void): void {
    this.publisher.owner?.inbound.deliverLater(this.queue.packetId(token), deliver)
  }

  /** A client of 3.1 or 3.1.1 cannot be told of a failure: without an acknowledgement it sends the message again. */
  private answer(token: number, reasonCode: number): void {
    if (reasonCode >= 0x80 && this.publisher.version !== 5) this.publisher.end(reasonCode, "the message cannot be stored")
    else this.finish(token, reasonCode)
  }

  /** Returns the use of a failed QoS 2 publish if its client will get no PUBREC. The identifier then stays in use [MQTT-4.3.3-10]. */
  private keepForRetry(token: number, error: StorageError): InboundUse | undefined {
    const { owner, state, version } = this.publisher
    const use = owner?.durable === true ? owner.inbound.get(this.queue.packetId(token)) : undefined
    if (use === undefined) return undefined
    const isUnknown = error.isOutcomeUnknown === true || use.failure === "unknown"
    if (!isUnknown && version === 5 && state === "connected") return undefined
    use.failure = isUnknown && error !== outOfOrder ? "unknown" : (use.failure ?? "not-stored")
    use.awaitsRetry = true
    ;(owner as Session).inbound.retryCount++
    return use
  }

  /** QoS 2: the identifier is received from now on, waits for a retry, or is free again. */
  private received(packetId: number, token: number, reasonCode: number, isLogged: boolean): void {
    const session = this.publisher.owner as Session
    const use = session.inbound.get(packetId)
    const finish = () => {
      if (use !== undefined) use.settled = reasonCode < 0x80
      use?.deliver?.(reasonCode < 0x80)
      this.answer(token, reasonCode)
      use?.whenReceived?.(reasonCode)
      if (use === undefined) return
      use.deliver = undefined
      use.whenReceived = undefined
    }
    if (reasonCode >= 0x80) {
      if (use?.awaitsRetry !== true) session.inbound.fail(packetId)
      finish()
      return
    }
    if (use !== undefined) session.inbound.accept(use)
    // In the log its origin says that it was received; else progress has to, before anybody hears of it [MQTT-4.3.3-9].
    if (session.durable && !isLogged && !session.ended) {
      session.whenDurable(finish)
      return
    }
    // Before the checkpoint passes the message, progress has to say so.
    if (session.durable) session.progressMoved()
    finish()
  }

  // --- AckSender: it is its turn

  sendPuback(packetId: number, reasonCode: number, token: number): void {
    const { connection, context, version } = this.publisher
    context.counters.acknowledgementsSent++
    encodePuback(connection, version, packetId, reasonCode, this.diagnosticsOf(token), this.publisher.packetSizeMax)
  }

  sendPubrec(packetId: number, reasonCode: number, token: number): void {
    const { connection, context, version } = this.publisher
    context.counters.acknowledgementsSent++
    this.unsentRefusals?.sent(token)
    encodePubrec(connection, version, packetId, reasonCode, this.diagnosticsOf(token), this.publisher.packetSizeMax)
  }
}

const failure = (error: StorageError): number =>
  error.reason === "full" ? ReasonCode.quotaExceeded : ReasonCode.implementationSpecificError
