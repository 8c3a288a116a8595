/**
 * The changes of sessions and wills that wait for a round of `SessionWriter`. Clients take turns in the order of their first change.
 *
 * Invariant: a round takes all changes of a client or none. So a will's record is not deleted in an earlier round than the header that
 * still has the will, and a session is not written in an earlier round than the end of the one before it.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import type { Session } from "../sessions/core/Session.js"
import type { StoredWill } from "../sessions/core/SessionRecords.js"

export interface Marks {
  header: boolean
  progress: boolean
  filters: Set<string> | undefined
  /** Filters whose records go with the session. */
  ended: ReadonlyArray<string> | undefined
}

export interface WillWrite {
  readonly clientId: string
  readonly origin: string
  readonly will: StoredWill | undefined
  readonly done: (() => void) | undefined
}

export type MarkedSession = readonly [Session, Marks]

interface ClientChanges {
  readonly clientId: string
  sessions: Array<MarkedSession> | undefined
  willsByOrigin: Map<string, WillWrite> | undefined
  /** The client whose turn follows. */
  next: ClientChanges | undefined
}

/** So many filters count as one session towards the size of a round. */
const filtersPerSession = 4

class MarksBySession extends LargeMap<Session, Marks> {
  protected override textOf({ clientId }: Session): string {
    return clientId
  }
}

export class SessionChanges {
  /** The turns that clients have had so far. */
  takenCount = 0
  private first: ClientChanges | undefined
  private last: ClientChanges | undefined
  private readonly changesByClientId = new LargeMap<string, ClientChanges>()
  private readonly marksBySession = new MarksBySession()

  get clientCount(): number {
    return this.changesByClientId.size
  }

  get sessionCount(): number {
    return this.marksBySession.size
  }

  marks(session: Session): Marks {
    let marks = this.marksBySession.get(session)
    if (marks !== undefined) return marks
    marks = { header: false, progress: false, filters: undefined, ended: undefined }
    this.marksBySession.set(session, marks)
    const changes = this.of(session.clientId)
    if (changes.sessions === undefined) changes.sessions = [[session, marks]]
    else changes.sessions.push([session, marks])
    return marks
  }

  putWill(write: WillWrite): void {
    ;(this.of(write.clientId).willsByOrigin ??= new Map()).set(write.origin, write)
  }

  /** Adds the marks of a refused write to the newer ones. */
  putBackMarks(session: Session, before: Marks): void {
    const marks = this.marks(session)
    marks.header ||= before.header
    marks.progress ||= before.progress
    marks.ended ??= before.ended
    if (before.filters !== undefined) marks.filters = new Set([...before.filters, ...(marks.filters ?? [])])
  }

  /** A newer write of the same will replaces the refused one. */
  putBackWill(write: WillWrite): void {
    if (this.of(write.clientId).willsByOrigin?.has(write.origin) !== true) this.putWill(write)
  }

  /** Removes the changes of the first clients, until they amount to `countMax` sessions and wills, or `takenCount` reaches `end`. */
  take(
    countMax: number,
    end = Number.POSITIVE_INFINITY
  ): { readonly sessions: ReadonlyArray<MarkedSession>; readonly wills: ReadonlyArray<WillWrite> } {
    const sessions: Array<MarkedSession> = []
    const wills: Array<WillWrite> = []
    let filterCount = 0
    while (sessions.length + wills.length + filterCount / filtersPerSession < countMax) {
      const changes = this.first
      if (changes === undefined || this.takenCount >= end) break
      this.first = changes.next
      if (this.first === undefined) this.last = undefined
      this.takenCount++
      this.changesByClientId.delete(changes.clientId)
      for (const write of changes.willsByOrigin?.values() ?? []) wills.push(write)
      for (const marked of changes.sessions ?? []) {
        const [session, marks] = marked
        this.marksBySession.delete(session)
        sessions.push(marked)
        filterCount += marks.ended?.length ?? marks.filters?.size ?? 0
      }
    }
    return { sessions, wills }
  }

  private of(clientId: string): ClientChanges {
    let changes = this.changesByClientId.get(clientId)
    if (changes !== undefined) return changes
    changes = { clientId, sessions: undefined, willsByOrigin: undefined, next: undefined }
    this.changesByClientId.set(clientId, changes)
    if (this.last === undefined) this.first = changes
    else this.last.next = changes
    this.last = changes
    return changes
  }
}
