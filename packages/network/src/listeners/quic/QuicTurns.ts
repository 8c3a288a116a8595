/**
 * When QUIC connections read and send. A datagram costs far more than its bytes, so an acknowledgement should share one with an answer.
 *
 * Once per turn of the event loop all connections that have work read, then the protocols' output is flushed, then all send. A connection
 * with nothing to say sends its acknowledgement a little later, unless it has sent something else by then (RFC 9000, 13.2.1).
 */
import { socketFlush } from "../../pacing/TickFlush.js"

export interface TurnTaker {
  readTurn(): void
  sendTurn(): void
  /** The delay of an acknowledgement is over. */
  acknowledge(): void
}

/** Well below the `max_ack_delay` of 25 ms that quiche announces. */
const acknowledgeMs = 5

let due: Array<TurnTaker> = []
const owing = new Set<TurnTaker>()

const turn = (): void => {
  for (const taker of due) taker.readTurn()
  socketFlush.flushAll()
  const sending = due
  due = []
  for (const taker of sending) taker.sendTurn()
}

/** Once until its `sendTurn` is called. */
export const takeTurn = (taker: TurnTaker): void => {
  if (due.push(taker) === 1) setImmediate(turn)
}

const acknowledgeAll = (): void => {
  for (const taker of owing) taker.acknowledge()
  owing.clear()
}

export const acknowledgeLater = (taker: TurnTaker): void => {
  if (owing.size === 0) setTimeout(acknowledgeAll, acknowledgeMs).unref()
  owing.add(taker)
}
