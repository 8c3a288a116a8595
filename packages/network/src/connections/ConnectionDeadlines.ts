/**
 * The deadlines of a listener's connections. A scan costs time only for connections that are active or due, so a million silent ones cost none.
 *
 * A deadline begins at the scan that first sees it, so it is never early and late by at most two intervals.
 *
 * Invariants
 * - A connection that logs in, closes or has `heard` set is in `watched` or in `overdue`.
 * - Any other connection with an idle timeout is in one of them too, or in a slot that is due no later than its deadline.
 */
import { closed, closing, fromNextScan } from "./ConnectionState.js"

export const scanIntervalMs = 250

/** Ending a connection may end a session and publish a will, so a turn ends only this many. */
export const expiriesPerTurn = 500

/** The state that a connection of the class `C` keeps for its deadlines. */
export interface TimedConnection<C> {
  readonly state: number
  readonly isEstablished: boolean
  readonly pauseBits: number
  heard: boolean
  sinceMs: number
  deadlineSlot: DeadlineSlot<C> | undefined
  handleWaitingInput(): void
}

export interface DeadlineRules<C> {
  /** How long the connection may stay as it is. Infinity if there is no limit. */
  timeoutMsOf(connection: C): number
  expire(connection: C): void
  /** Runs a task in the next turn. */
  later(task: () => void): void
}

/** The connections whose deadlines may fall into one interval between scans. */
export interface DeadlineSlot<C> {
  readonly index: number
  readonly connections: Set<C>
}

const slotIndexOf = (ms: number): number => Math.floor(ms / scanIntervalMs)

export class ConnectionDeadlines<C extends TimedConnection<C>> {
  private watched = new Set<C>()
  private readonly slotsByIndex = new Map<number, DeadlineSlot<C>>()
  private readonly overdue: Array<C> = []
  private isExpiring = false
  /** The time of the latest scan. */
  private nowMs = 0

  constructor(private readonly rules: DeadlineRules<C>) {}

  /** The next scan looks at the connection. */
  watch(connection: C): void {
    if (connection.state !== closed) this.watched.add(connection)
  }

  forget(connection: C): void {
    this.watched.delete(connection)
    this.leaveSlot(connection)
  }

  /** @param nowMs whole milliseconds of a clock that does not jump */
  scan(nowMs: number): void {
    for (let index = slotIndexOf(this.nowMs) + 1; this.slotsByIndex.size > 0 && index <= slotIndexOf(nowMs); index++) {
      for (const connection of this.slotsByIndex.get(index)?.connections ?? []) {
        connection.deadlineSlot = undefined
        this.watched.add(connection)
      }
      this.slotsByIndex.delete(index)
    }
    this.nowMs = nowMs
    const { watched } = this
    if (watched.size === 0) return
    this.watched = new Set()
    for (const connection of watched) this.look(connection)
    if (!this.isExpiring) this.expireSome()
  }

  private look(connection: C): void {
    const isSettled = connection.isEstablished && connection.state < closing
    if (connection.sinceMs === fromNextScan || (isSettled && (connection.heard || connection.pauseBits !== 0))) {
      connection.sinceMs = this.nowMs
      connection.heard = false
    } else if (this.isOverdue(connection)) {
      this.overdue.push(connection)
      return
    }
    if (isSettled) this.lookAgainAt(connection, connection.sinceMs + this.rules.timeoutMsOf(connection))
    else this.watched.add(connection)
  }

  /** A connection that already has an earlier slot keeps it, so steady traffic does not move it at every scan. */
  private lookAgainAt(connection: C, dueMs: number): void {
    const index = slotIndexOf(dueMs)
    if (index >= (connection.deadlineSlot?.index ?? Number.POSITIVE_INFINITY)) return
    this.leaveSlot(connection)
    if (index <= slotIndexOf(this.nowMs)) return this.watch(connection)
    const slot = this.slotsByIndex.get(index) ?? { index, connections: new Set() }
    this.slotsByIndex.set(index, slot)
    slot.connections.add(connection)
    connection.deadlineSlot = slot
  }

  private leaveSlot(connection: C): void {
    const slot = connection.deadlineSlot
    connection.deadlineSlot = undefined
    if (slot?.connections.delete(connection) === true && slot.connections.size === 0) this.slotsByIndex.delete(slot.index)
  }

  private isOverdue(connection: C): boolean {
    const { heard, isEstablished, pauseBits, sinceMs, state } = connection
    if (state === closed || sinceMs === fromNextScan) return false
    if (isEstablished && state < closing && (heard || pauseBits !== 0)) return false
    return this.nowMs - sinceMs >= this.rules.timeoutMsOf(connection)
  }

  private readonly expireSome = (): void => {
    const connections = this.overdue.splice(0, expiriesPerTurn)
    this.isExpiring = this.overdue.length > 0
    if (this.isExpiring) this.rules.later(this.expireSome)
    for (const connection of connections) this.watch(connection)
    for (const connection of connections) {
      connection.handleWaitingInput()
      // The connection may have sent something while it waited here.
      if (!this.isOverdue(connection)) continue
      // A handler may keep its idle connection, and is then told again after another timeout.
      if (connection.isEstablished && connection.state < closing) connection.sinceMs = this.nowMs
      this.rules.expire(connection)
    }
  }
}
