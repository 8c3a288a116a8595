/**
 * The rows of `__peers` that say which wills of offline groups this group has handled. They let the keeper report those wills after its own
 * restart or failover.
 *
 * Invariant: a record names the will's connection, so a record that outlives its outage covers no later will of the client.
 * A missing record causes a duplicate, and never a loss.
 */
import type { StateTable } from "@effectmq/eventsource/tables/StateTable"
import { HandledWills, type WillRecorder } from "./HandledWills.js"

/** The default limit for one tenant. Further wills are remembered only in memory. */
const recordedBytesMax = 64 * 1024 * 1024
/** An estimate of the memory that a record takes besides its key. */
const overheadBytes = 128

export interface WillRecordsLimit {
  bytesMax(): number | undefined
  /** Called for the first will that finds no room, and again only after all records have been removed. */
  onFull(): void
}

type WillRecord = readonly [groupId: number, clientId: string, connection: number]

const keyOf = (groupId: number, clientId: string): string => `will/${groupId}/${clientId}`
const sizeBytesOf = (key: string): number => Buffer.byteLength(key) + overheadBytes

const recordOf = (key: string, connection: unknown): WillRecord | undefined => {
  const [, groupId, clientId] = /^will\/(\d+)\/(.*)$/s.exec(key) ?? []
  return clientId === undefined ? undefined : [Number(groupId), clientId, connection as number]
}

export class WillRecords implements WillRecorder {
  private recalledByGroup = new Map<number, HandledWills>()
  private sizeBytes = 0
  private isStopped = false
  private wasFull = false

  constructor(
    private readonly table: Pick<StateTable<unknown>, "set">,
    private readonly rows: ReadonlyMap<string, unknown>,
    private readonly limit?: WillRecordsLimit
  ) {}

  /** Follows the replay, and reads one row in each step. `isRestored` is true if the group's log may have lost wills that have a record. */
  *open(isRestored: boolean): Generator<void> {
    for (const [key, value] of this.rows) {
      yield
      const record = recordOf(key, value)
      if (record === undefined) continue
      this.sizeBytes += sizeBytesOf(key)
      if (isRestored) this.remove(...record)
      else this.recall(record)
    }
  }

  private recall([groupId, clientId, connection]: WillRecord): void {
    const handled = this.recalledByGroup.get(groupId) ?? new HandledWills(groupId, this)
    this.recalledByGroup.set(groupId, handled)
    handled.recall(clientId, connection)
  }

  /** Hands over the wills that `open` has found, by the id of their clients' group. */
  takeRecalled(): ReadonlyMap<number, HandledWills> {
    const { recalledByGroup } = this
    this.recalledByGroup = new Map()
    return recalledByGroup
  }

  *all(): Generator<WillRecord> {
    for (const [key, value] of this.rows) {
      const record = recordOf(key, value)
      if (record !== undefined) yield record
    }
  }

  add(groupId: number, clientId: string, connection: number): void {
    const key = keyOf(groupId, clientId)
    const addedBytes = this.rows.has(key) ? 0 : sizeBytesOf(key)
    if (this.isStopped) return
    if (addedBytes > 0 && this.sizeBytes + addedBytes > (this.limit?.bytesMax() ?? recordedBytesMax)) {
      if (!this.wasFull) this.limit?.onFull()
      this.wasFull = true
      return
    }
    this.sizeBytes += addedBytes
    this.table.set(key, connection)
  }

  /** Keeps the record of another connection. */
  remove(groupId: number, clientId: string, connection: number): void {
    const key = keyOf(groupId, clientId)
    if (this.isStopped || this.rows.get(key) !== connection) return
    this.sizeBytes -= sizeBytesOf(key)
    if (this.sizeBytes === 0) this.wasFull = false
    this.table.set(key, undefined)
  }

  /** A group that stops acknowledges the messages that it has not forwarded yet. Such wills must get no record. */
  stop(): void {
    this.isStopped = true
  }
}
