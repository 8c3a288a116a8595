/**
 * Folds the records of one session, oldest first, into its stored state.
 */
import {
  decodeHeader,
  decodeProgress,
  decodeSubscription,
  type SessionKey,
  type StoredHeader,
  type StoredProgress,
  type StoredSubscription
} from "../sessions/core/SessionRecords.js"

/** One session as the topic holds it. */
export interface LoadedSession {
  header: StoredHeader | undefined
  readonly subscriptionsByFilter: Map<string, StoredSubscription>
  progress: StoredProgress | undefined
}

export const emptySession = (): LoadedSession => ({ header: undefined, subscriptionsByFilter: new Map(), progress: undefined })

export const applyRecord = (session: LoadedSession, key: SessionKey, value: Buffer | undefined): void => {
  if (key.part === "header") session.header = value && decodeHeader(value)
  else if (key.part === "progress") session.progress = value && decodeProgress(value)
  else if (key.part !== "subscription") throw new Error(`a record of the kind ${key.part} belongs to no session`)
  else if (value === undefined) session.subscriptionsByFilter.delete(key.filter)
  else session.subscriptionsByFilter.set(key.filter, decodeSubscription(value))
}
