/**
 * The acknowledgements a connection owes, so that they leave in the order in which the PUBLISH packets came [MQTT-4.6.0-2],
 * [MQTT-4.6.0-3], although the log answers in an order of its own.
 *
 * Invariants
 * - The length of `entries` is a power of two and at least `size`; a token is the number of the entry since the beginning, modulo 2^30.
 * - The entry at the head is not ready.
 */
export type AckKind = "puback" | "pubrec"

/** An entry is one small integer: these two flags, the reason code and the packet identifier. */
const ready = 1
const isPubrec = 2
const reasonShift = 2
const packetIdShift = 10
const tokenMask = 0x3fffffff

export class AckQueue {
  /** A typed array would cost every connection 200 bytes more. */
  private entries = [0, 0]
  private head = 0
  private count = 0
  /** Those for QoS 1. */
  pubacks = 0

  get size(): number {
    return this.count
  }

  /** The token of the first that is not acknowledged. */
  get oldest(): number | undefined {
    return this.count === 0 ? undefined : this.head
  }

  /** A PUBLISH to be acknowledged; gives its token. */
  begin(packetId: number, kind: AckKind): number {
    if (this.count === this.entries.length) this.grow()
    const token = (this.head + this.count) & tokenMask
    this.entries[token & (this.entries.length - 1)] = (packetId << packetIdShift) | (kind === "pubrec" ? isPubrec : 0)
    if (kind === "puback") this.pubacks++
    this.count++
    return token
  }

  packetId(token: number): number {
    return this.entryOf(token) >> packetIdShift
  }

  kind(token: number): AckKind {
    return (this.entryOf(token) & isPubrec) === 0 ? "puback" : "pubrec"
  }

  /** The acknowledgement may go: `send` is called for it and for those behind it, as far as all before them are gone. */
  finish(token: number, reasonCode: number, send: AckSender): void {
    const withoutReason = this.entryOf(token) & ~(0xff << reasonShift)
    this.entries[token & (this.entries.length - 1)] = withoutReason | (reasonCode << reasonShift) | ready
    while (this.count > 0) {
      const sent = this.head
      const entry = this.entryOf(sent)
      if ((entry & ready) === 0) return
      this.head = (sent + 1) & tokenMask
      this.count--
      const packetId = entry >> packetIdShift
      const reason = (entry >> reasonShift) & 0xff
      if ((entry & isPubrec) === 0) {
        this.pubacks--
        send.sendPuback(packetId, reason, sent)
      } else send.sendPubrec(packetId, reason, sent)
    }
  }

  private entryOf(token: number): number {
    return this.entries[token & (this.entries.length - 1)] as number
  }

  /** A token has one of two places in the longer array, and both hold its entry. */
  private grow(): void {
    this.entries = this.entries.concat(this.entries)
  }
}

export interface AckSender {
  sendPuback(packetId: number, reasonCode: number, token: number): void
  sendPubrec(packetId: number, reasonCode: number, token: number): void
}
