/**
 * Decides whether the sockets need threads. It counts as the clients act, so an idle broker runs no timer for it.
 *
 * The load becomes high when many connections keep the main thread busy with short reads and writes. It stays high until those have been
 * rare for several seconds, whatever the main thread's own load is by then.
 */

/** The time that the event loop has spent working and waiting, in milliseconds. */
export type LoopTimes = () => { readonly active: number; readonly idle: number }

const transfersPerCheck = 1024
const sampleMsMin = 250
/** Fewer clients cannot fill a batch, and would only wait longer for their answers. */
export const connectionsMin = 16
const busyShareMin = 0.4
const highTransfersPerMs = 10
const lowTransfersPerMs = 2.5
export const lowAfterMs = 10_000

/** So many handshakes within a second show that a fleet is arriving. */
export const fleetHandshakesMin = 32

export class SocketLoad {
  private wasHigh = false
  private transferCount = 0
  private readonly ids = new Set<number>()
  private sampled: ReturnType<LoopTimes>
  private lowMs = 0
  private handshakeCount = 0
  private handshakesSinceMs = Number.NEGATIVE_INFINITY
  private fleetUntilMs = Number.NEGATIVE_INFINITY

  constructor(private readonly loopTimes: LoopTimes = () => performance.eventLoopUtilization()) {
    this.sampled = loopTimes()
  }

  /** The verdict of the latest sample. */
  get isHigh(): boolean {
    return this.wasHigh
  }

  noteTransfer(connectionId: number): void {
    if (this.ids.size < connectionsMin) this.ids.add(connectionId)
    if (++this.transferCount % transfersPerCheck === 0) this.sample()
  }

  /** Counts a connection that is about to make a handshake, and returns whether it is part of a fleet. */
  noteHandshake(nowMs: number): boolean {
    if (nowMs - this.handshakesSinceMs > 1000) [this.handshakesSinceMs, this.handshakeCount] = [nowMs, 0]
    if (++this.handshakeCount >= fleetHandshakesMin) this.fleetUntilMs = nowMs + lowAfterMs
    return nowMs < this.fleetUntilMs
  }

  /** Call this before relying on `isHigh` outside a transfer, because the transfers may have stopped altogether. */
  sample(): void {
    const times = this.loopTimes()
    const activeMs = times.active - this.sampled.active
    const elapsedMs = activeMs + times.idle - this.sampled.idle
    if (elapsedMs < sampleMsMin) return
    const transfersPerMs = this.ids.size < connectionsMin ? 0 : this.transferCount / elapsedMs
    this.lowMs = this.wasHigh && transfersPerMs < lowTransfersPerMs ? this.lowMs + elapsedMs : 0
    this.wasHigh = this.wasHigh
      ? this.lowMs < lowAfterMs
      : transfersPerMs >= highTransfersPerMs && activeMs >= busyShareMin * elapsedMs
    this.sampled = times
    this.transferCount = 0
    this.ids.clear()
  }
}
