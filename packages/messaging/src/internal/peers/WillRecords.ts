/**
 * The rows of `__peers` that say which wills of offline groups this group has handled. They let the keeper report those wills after its own
 * restart or failover.
 *
 * Invariant: a record names the will's connection, so a record that outlives its outage covers no later will of the client.
 * A missing record causes a duplicate, and never a loss.
 */
import type { StateTable } from "@effectmq/eventsource/StateTable"

/** The limit for one tenant. Further wills are remembered only in memory. */
const recordedBytesMax = 64 * 1024 * 1024
/** An estimate of the memory that a record takes besides its key. */
const overheadBytes = 128

const keyOf = (groupId: number, clientId: string): string => `will/${groupId}/${clientId}`
const sizeBytesOf = (key: string): number => Buffer.byteLength(key) + overheadBytes

export class WillRecords {
  private sizeBytes = 0
  private isStopped = false

  constructor(
    private readonly table: Pick<StateTable<unknown>, "set">,
    private readonly rows: ReadonlyMap<string, unknown>,
    /** Whether every node knows these records. */
    private readonly isEnabled: () => boolean,
    private readonly bytesMax = recordedBytesMax
  ) {}

  /** Follows the replay. `isRestored` is true if the group's log may have lost wills that have a record. */
  open(isRestored: boolean): void {
    const isTrusted = !isRestored && this.isEnabled()
    for (const [groupId, clientId, connection] of this.all()) {
      this.sizeBytes += sizeBytesOf(keyOf(groupId, clientId))
      if (!isTrusted) this.remove(groupId, clientId, connection)
    }
  }

  *all(): Generator<readonly [groupId: number, clientId: string, connection: number]> {
    for (const [key, connection] of this.rows) {
      const [, groupId, clientId] = /^will\/(\d+)\/(.*)$/s.exec(key) ?? []
      if (clientId !== undefined) yield [Number(groupId), clientId, connection as number]
    }
  }

  add(groupId: number, clientId: string, connection: number): void {
    const key = keyOf(groupId, clientId)
    const addedBytes = this.rows.has(key) ? 0 : sizeBytesOf(key)
    if (this.isStopped || this.sizeBytes + addedBytes > this.bytesMax || !this.isEnabled()) return
    this.sizeBytes += addedBytes
    this.table.set(key, connection)
  }

  /** Keeps the record of another connection. */
  remove(groupId: number, clientId: string, connection: number): void {
    const key = keyOf(groupId, clientId)
    if (this.isStopped || this.rows.get(key) !== connection) return
    this.sizeBytes -= sizeBytesOf(key)
    this.table.set(key, undefined)
  }

  /** A group that stops acknowledges the messages that it has not forwarded yet. Such wills must get no record. */
  stop(): void {
    this.isStopped = true
  }
}
