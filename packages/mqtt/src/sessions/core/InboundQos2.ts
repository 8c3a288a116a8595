/**
 * The QoS 2 packet identifiers a client has published under and not yet released [MQTT-4.3.3-8 to -12].
 *
 * An identifier is `pending` from PUBLISH until the message is where it must be (log, or taken for live subscribers), then
 * `received` until PUBREL; it is `settled` once a restart would know that: then live subscribers get the message, and PUBREC leaves. Each use of an identifier has a number that never returns while the session lives; with it a
 * restart tells a message that was released from one that was not: whatever the log holds of this session with a use
 * number that the last durable progress knows neither as pending nor as received is released when it is below
 * `nextUse` of that progress, and received when it is not.
 *
 * A use is durable before its message is written to bound topics and queues. If a restart finds it pending, the client's retry continues it,
 * so that they recognise the repeat.
 *
 * Invariant: the caller checks `size` before `begin`. MQTT 5 allows the receive maximum of identifiers, and older versions allow all 65,535.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { WaitingOrder } from "@effectmq/messaging/scheduling/WaitingOrder"

export interface StoredUse {
  readonly packetId: number
  readonly use: number
  readonly received: boolean
}

export interface InboundUse extends StoredUse {
  received: boolean
  settled: boolean
  /** The PUBLISH had no DUP flag and continued no interrupted use. */
  readonly isNew?: boolean | undefined
  /** Of the payload. It is not stored. */
  readonly checksum?: number | undefined
  /**
   * Storing has failed and the client was not told, so it will send the PUBLISH again. That attempt continues this use.
   * `unknown`: one of the attempts may have been stored.
   */
  failure?: "not-stored" | "unknown" | undefined
  /** An attempt has failed, but some places have stored it. */
  isStoredInPart?: boolean | undefined
  /** True from a failure until the client sends the PUBLISH again. */
  awaitsRetry?: boolean | undefined
  /** The topic of the latest attempt. It is set only in a persistent session until the message is accepted, and is not stored. */
  topic?: string | undefined
  /** The session's `retryCount` when the latest attempt began. */
  retriesBefore?: number | undefined
  /** Lets live subscribers have the message, or not. */
  deliver?: ((isReceived: boolean) => void) | undefined
  /** A later connection sent the same PUBLISH while it was pending, and waits for the outcome. */
  whenReceived?: ((reasonCode: number) => void) | undefined
}

/** Only the last answers can be lost with a connection. */
const failedUsesMax = 1024
/** The latest failed uses are also stored with the session. */
const storedFailedUsesMax = 64
/** A client repeats its unanswered messages as soon as it has reconnected [MQTT-4.4.0-1]. After such a pause, its messages are new ones. */
const retryWindowMs = 60_000
/** Use numbers follow the clock, so that a restore from a backup does not bring a number back. */
const usesPerMs = 1000

export class InboundQos2 {
  /** How often a publish has failed that the client will send again. */
  retryCount = 0
  private readonly usesByPacketId = new Map<number, InboundUse>()
  /** `nextUse` of the progress this was restored from: what later uses are judged by while the log is folded in. */
  private restoredNext = 1
  private next = 1
  /** Uses that were answered with a failure, although some places have stored their message. */
  private failedUsesByPacketId: Map<number, Pick<InboundUse, "use" | "checksum">> | undefined
  /** The uses that were pending at a restart. They do not count towards the receive maximum. */
  private interruptedByPacketId: Map<number, InboundUse> | undefined
  /** When the client last continued one of them. */
  private continuedAtMs = 0
  /** A new message has been accepted since the restart. A client sends retries before new messages [MQTT-4.6.0-1]. */
  private hasMovedOn = false
  /** Writes that wait until their use is durable, in order. */
  private readonly waitingWrites = new Fifo<() => void>()
  /** Messages that live subscribers are to get, in the order in which they came. */
  private readonly deliveries = new WaitingOrder<() => void>((deliver) => deliver())
  private countedSize = 0

  /** `all` has the sum of `size` over the sessions that have not ended. */
  constructor(private all?: { add(more: number): void }) {}

  private recount(size = this.size): void {
    this.all?.add(size - this.countedSize)
    this.countedSize = size
  }

  get size(): number {
    return this.usesByPacketId.size
  }

  /** The number that the next use will have. */
  get nextUse(): number {
    return this.next
  }

  get(packetId: number): InboundUse | undefined {
    return this.usesByPacketId.get(packetId)
  }

  /**
   * A PUBLISH with an identifier that is not in use. A duplicate with the same payload continues the identifier's failed use, whose PUBREC the
   * client has missed. So the places that stored the first attempt do not store it again.
   */
  begin(packetId: number, checksum = 0, isDuplicate = false, nowMs = 0, connectedAtMs = nowMs): InboundUse {
    const interrupted = this.takeInterrupted(packetId, isDuplicate, nowMs, connectedAtMs)
    this.next = Math.max(this.next, Math.floor(nowMs) * usesPerMs)
    const failed = isDuplicate ? this.failedUsesByPacketId?.get(packetId) : undefined
    this.failedUsesByPacketId?.delete(packetId)
    const isStoredInPart = failed?.checksum === checksum
    const use: InboundUse = {
      packetId,
      use: isStoredInPart ? failed.use : (interrupted?.use ?? this.next++),
      isNew: !isDuplicate && interrupted === undefined,
      isStoredInPart,
      checksum,
      received: false,
      settled: false
    }
    this.usesByPacketId.set(packetId, use)
    this.recount()
    return use
  }

  /**
   * Some clients do not set DUP on a retry. But a client that has lost its own state can also use the identifier for a new message with the
   * same content. So a PUBLISH without DUP is a retry only if it comes right after the connection, and before a new message is accepted.
   */
  private takeInterrupted(packetId: number, isDuplicate: boolean, nowMs: number, connectedAtMs: number): InboundUse | undefined {
    if (this.interruptedByPacketId === undefined) return undefined
    const isLate = nowMs > Math.max(connectedAtMs, this.continuedAtMs) + retryWindowMs
    const use = isDuplicate || !(isLate || this.hasMovedOn) ? this.interruptedByPacketId.get(packetId) : undefined
    this.releaseInterrupted(packetId)
    if (use !== undefined) this.continuedAtMs = nowMs
    else if (isLate && !isDuplicate) this.interruptedByPacketId = undefined
    return use
  }

  /** The message is where it must be. A refused message may be the repeat of an earlier refused one, so it does not end the retries. */
  accept(use: InboundUse): void {
    use.received = true
    if (use.topic !== undefined) use.topic = undefined
    if (use.isNew === true) this.hasMovedOn = true
  }

  /** Returns whether a use of the identifier was pending at the restart. */
  releaseInterrupted(packetId: number): boolean {
    return this.interruptedByPacketId?.delete(packetId) === true
  }

  /** Returns the function that lets the write begin. If the session ends first, `end` does that. */
  holdWrite(write: () => void): () => void {
    this.waitingWrites.push(write)
    return () => this.waitingWrites.shift()?.()
  }

  /** The session has ended, so its client cannot send any message again. */
  end(): void {
    this.recount(0)
    this.all = undefined
    while (this.waitingWrites.length > 0) this.waitingWrites.shift()?.()
  }

  /** Live subscribers get the message of a use once it is settled, and after those that came before. */
  deliverLater(packetId: number, deliver: () => void): void {
    const use = this.usesByPacketId.get(packetId)
    if (use !== undefined) use.deliver = this.deliveries.hold(deliver)
  }

  /** PUBREL, or a PUBLISH that was refused: the identifier is free again. */
  release(packetId: number): boolean {
    const wasInUse = this.usesByPacketId.delete(packetId)
    this.recount()
    return wasInUse
  }

  /**
   * Frees the packet identifier when a failure is reported to the client. If no destination has stored the message, this use of the identifier
   * is forgotten, and a retry gets a new use number. If the retry kept the old number, a restarted broker could treat it as already released.
   */
  fail(packetId: number): void {
    const use = this.usesByPacketId.get(packetId)
    if (use === undefined) return
    this.release(packetId)
    if (use.isStoredInPart !== true) return
    const failed = (this.failedUsesByPacketId ??= new Map()).set(packetId, { use: use.use, checksum: use.checksum })
    if (failed.size > failedUsesMax) failed.delete(failed.keys().next().value as number)
  }

  /** Puts back what the last durable progress knew; `fold` and `settle` follow. */
  restore(nextUse: number, uses: Iterable<StoredUse>): void {
    this.restoredNext = nextUse
    this.next = nextUse
    for (const { packetId, use, received } of uses)
      this.usesByPacketId.set(packetId, { packetId, use, received, settled: received })
    this.recount()
  }

  /** The log holds a message of this use. Uses of one session may come in any order, because they stand in several sources. */
  fold(packetId: number, use: number): void {
    const known = this.usesByPacketId.get(packetId)
    if (known !== undefined && known.use === use) {
      known.received = true
      known.settled = true
    } else if (use >= this.restoredNext) {
      this.next = Math.max(this.next, use + 1)
      if (known === undefined || known.use < use)
        this.usesByPacketId.set(packetId, { packetId, use, received: true, settled: true })
    }
  }

  /** The log has been read: what is still pending never reached it, so the client sends it again. */
  settle(): void {
    for (const use of this.usesByPacketId.values()) {
      if (use.received) continue
      this.usesByPacketId.delete(use.packetId)
      this.interruptedByPacketId ??= new Map()
      this.interruptedByPacketId.set(use.packetId, use)
    }
    this.recount()
  }

  /** The uses that a restart must know. */
  *values(): IterableIterator<InboundUse> {
    yield* this.usesByPacketId.values()
    if (this.interruptedByPacketId !== undefined) yield* this.interruptedByPacketId.values()
    // A client that has missed a refusal sends the message again. Without its use, a restart would store it a second time in some places.
    if (this.failedUsesByPacketId === undefined) return
    for (const [packetId, { use }] of [...this.failedUsesByPacketId].slice(-storedFailedUsesMax))
      yield { packetId, use, received: false, settled: false }
  }
}
