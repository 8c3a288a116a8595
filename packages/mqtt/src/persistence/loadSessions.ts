/**
 * Reads the shards of a tenant's `__sessions` at a start: its sessions, the wills that were being published, and the checkpoint.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import type { Shard } from "@effectmq/storage/Shard"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import {
  decodeBacklogEnds,
  decodeCheckpoint,
  decodeReleased,
  decodeSessionKey,
  decodeShardEnds,
  decodeWill,
  type SessionKey,
  type StoredWill
} from "../sessions/core/SessionRecords.js"
import { applyRecord, emptySession, type LoadedSession } from "./LoadedSession.js"
import { SessionIndex } from "./SessionIndex.js"

export interface Indexing {
  /** Further sessions are only indexed. */
  readonly decodedMax: number
  /** The end of each source of the log. An indexed session with a later offset is urgent. */
  readonly logEnds: ReadonlyArray<number>
}

export interface Loaded extends Indexing {
  undecoded?: SessionIndex
  released?: ReadonlyArray<number>
  backlogEnds?: ReadonlyArray<number>
  shardEnds?: ReadonlyArray<number>
  readonly sessionsByClientId: Map<string, LoadedSession>
  readonly willsByOrigin: Map<string, StoredWill>
  checkpoint: ReadonlyArray<number>
  /** The session of the previous record. */
  latest?: { readonly clientId: string; readonly session: LoadedSession }
}

/** The records are small, so a mebibyte of them takes too long for one turn. */
const unpausedBytes = 64 * 1024

export const loadSessions = (
  shards: ReadonlyArray<Shard>,
  indexing: Indexing
): Effect.Effect<Loaded, StorageError | OffsetOutOfRange> =>
  Effect.gen(function* () {
    let loaded = yield* loadAll(shards, indexing)
    if (loaded.undecoded?.isWasteful === true)
      loaded = yield* loadAll(shards, { ...indexing, decodedMax: Number.POSITIVE_INFINITY })
    yield* visitInSteps("mqtt.session-store", loaded.sessionsByClientId, ([clientId, session]) => {
      // Parts of a session whose header is gone: it had ended.
      if (session.header === undefined) loaded.sessionsByClientId.delete(clientId)
    })
    return loaded
  })

/** The result is incomplete if its index has become wasteful. */
const loadAll = (shards: ReadonlyArray<Shard>, indexing: Indexing) =>
  Effect.gen(function* () {
    const loaded: Loaded = { sessionsByClientId: new LargeMap(), willsByOrigin: new LargeMap(), checkpoint: [], ...indexing }
    for (const shard of shards) if (loaded.undecoded?.isWasteful !== true) yield* load(shard, loaded)
    return loaded
  })

const load = (shard: Shard, loaded: Loaded): Effect.Effect<void, StorageError | OffsetOutOfRange> =>
  Effect.suspend(() =>
    replayShard(
      shard,
      shard.startOffset(),
      (batch, fromOffset) =>
        loaded.undecoded?.isWasteful === true ||
        forEachRecord(batch, (record) => {
          const { decodedMax, logEnds, sessionsByClientId } = loaded
          if (sessionsByClientId.size >= decodedMax) loaded.undecoded ??= new SessionIndex(sessionsByClientId.keys(), logEnds)
          if (record.offset >= fromOffset && loaded.undecoded?.add(record) !== true)
            take(loaded, decodeSessionKey(record.bytes, record.keyStart, record.keyEnd), record.value)
        }),
      unpausedBytes
    )
  )

/** The records of a session often follow each other, and a lookup among a million sessions costs more than decoding a record. */
const sessionOf = (loaded: Loaded, clientId: string): LoadedSession => {
  if (loaded.latest?.clientId === clientId) return loaded.latest.session
  let session = loaded.sessionsByClientId.get(clientId)
  if (session === undefined) {
    session = emptySession()
    loaded.sessionsByClientId.set(clientId, session)
  }
  loaded.latest = { clientId, session }
  return session
}

const take = (loaded: Loaded, key: SessionKey, value: Buffer | undefined): void => {
  if (key.part === "checkpoint") {
    loaded.checkpoint = value === undefined ? [] : decodeCheckpoint(value)
    loaded.released = value === undefined ? [] : decodeReleased(value)
    loaded.backlogEnds = value === undefined ? [] : decodeBacklogEnds(value)
    loaded.shardEnds = value === undefined ? [] : decodeShardEnds(value)
    return
  }
  if (key.part === "will") {
    if (value === undefined) loaded.willsByOrigin.delete(key.origin)
    else loaded.willsByOrigin.set(key.origin, decodeWill(value))
    return
  }
  applyRecord(sessionOf(loaded, key.clientId), key, value)
}
