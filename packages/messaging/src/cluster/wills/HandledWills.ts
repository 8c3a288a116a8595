/**
 * The wills of one offline group that this group has published or cancelled, until that group knows of them.
 *
 * Invariant: a will is reported only once it is stored. The returning group publishes all others, so none is lost.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"

/** Keeps handled wills across a restart of the keeper. */
export interface WillRecorder {
  add(groupId: number, clientId: string, connection: number): void
  remove(groupId: number, clientId: string, connection: number): void
}

/** One publication of a will by its keeper. */
export interface WillAttempt {
  /** The client's group has taken the will back, so it must not be published if it is still held. */
  isWithdrawn(): boolean
  /** A `volatile` will is reported, but gets no record, because a crash of the keeper could still lose it. */
  end(outcome: "stored" | "volatile" | "failed"): void
}

interface Entry {
  /** Distinguishes the will from a later one of the same client. */
  readonly connection: number
  state: "storing" | "withdrawn" | "handled"
}

export class HandledWills {
  private readonly entriesByClientId = new LargeMap<string, Entry>()
  private storingCount = 0
  private settled: (() => void) | undefined
  private isClosed = false

  constructor(
    private readonly groupId: number,
    private readonly records?: WillRecorder
  ) {}

  /** An earlier activation of this group has handled the will. */
  recall(clientId: string, connection: number): void {
    this.entriesByClientId.set(clientId, { connection, state: "handled" })
  }

  /**
   * Returns whether an earlier outage has dealt with this will. A group that goes offline again before the report has sent its wills anew.
   * The entry of an older will is removed, because its report would cancel this one.
   */
  resume(clientId: string, connection: number): boolean {
    const entry = this.entriesByClientId.get(clientId)
    if (entry?.connection !== connection) {
      if (entry !== undefined) this.records?.remove(this.groupId, clientId, entry.connection)
      this.entriesByClientId.delete(clientId)
      return false
    }
    if (entry.state === "withdrawn") entry.state = "storing"
    return true
  }

  cancel(clientId: string, connection: number): void {
    this.entriesByClientId.set(clientId, { connection, state: "handled" })
    this.record(clientId, connection)
  }

  begin(clientId: string, connection: number): WillAttempt {
    const { entriesByClientId } = this
    const entry: Entry = { connection, state: "storing" }
    entriesByClientId.set(clientId, entry)
    this.storingCount++
    return {
      isWithdrawn: () => entry.state === "withdrawn",
      end: (outcome) => {
        if (entriesByClientId.get(clientId) === entry) {
          if (outcome === "failed") entriesByClientId.delete(clientId)
          else entry.state = "handled"
          if (outcome === "stored") this.record(clientId, connection)
        }
        if (--this.storingCount > 0) return
        const { settled } = this
        this.settled = undefined
        settled?.()
      }
    }
  }

  /** Calls back once every will is stored or has failed. The group has only one link at a time, so a later call replaces this one. */
  whenSettled(done: () => void): void {
    if (this.storingCount === 0) done()
    else this.settled = done
  }

  /** Visits one will in each step. Yields it if it is handled, and otherwise withdraws it and yields undefined. */
  *report(): Generator<readonly [clientId: string, connection: number] | undefined> {
    for (const [clientId, entry] of this.entriesByClientId) {
      if (entry.state !== "handled") entry.state = "withdrawn"
      yield entry.state === "handled" ? [clientId, entry.connection] : undefined
    }
  }

  /** The group needs no further report. Removes the records, one for each step. */
  *close(): Generator<void> {
    this.isClosed = true
    for (const [clientId, { connection }] of this.entriesByClientId)
      yield this.records?.remove(this.groupId, clientId, connection)
  }

  private record(clientId: string, connection: number): void {
    if (!this.isClosed) this.records?.add(this.groupId, clientId, connection)
  }
}
