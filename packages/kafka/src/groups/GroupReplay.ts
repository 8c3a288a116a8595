/**
 * Reads `__consumer_offsets` into the last state of each group.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { replayState } from "@effectmq/eventsource/tables/replayState"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { finishAtOnce, inSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { GroupOffsets } from "./core/GroupOffsets.js"
import { decodeGroup, decodeOffset, readGroupKey, type StoredGroup } from "./core/GroupRecords.js"
import { decodeEvent, type StoredEvent } from "./core/eventRecords.js"
import { GroupState } from "./core/GroupState.js"

export interface ReplayedGroup {
  readonly offsets: GroupOffsets
  classic: (StoredGroup & { readonly sinceMs: number }) | undefined
  /** Counts only if it has epochs, and then goes before `classic`. */
  modern: GroupState | undefined
  modernSinceMs: number
}

/** A larger event names tens of thousands of topics or partitions. It is decoded in steps, and only if no later record replaces it. */
const eventBytesAtOnceMax = 256 * 1024

class GroupReplay {
  readonly groupsById = new Map<string, ReplayedGroup>()
  /** The keys are the bytes of the records' keys. */
  private readonly largeValuesByKey = new Map<string, Buffer>()

  private groupOf(groupId: string): ReplayedGroup {
    let group = this.groupsById.get(groupId)
    if (group === undefined) {
      group = { offsets: new GroupOffsets(Buffer.byteLength(groupId)), classic: undefined, modern: undefined, modernSinceMs: 0 }
      this.groupsById.set(groupId, group)
    }
    return group
  }

  take({ key, value }: RecordCursor): void {
    if (key === undefined) return
    const about = readGroupKey(key)
    if (about?.kind === "group") this.groupOf(about.group).classic = value && decodeGroup(value)
    else if (about?.kind === "offset") {
      const committed = value && decodeOffset(value)
      if (committed === undefined) this.groupsById.get(about.group)?.offsets.delete(about.topic, about.partition)
      else this.groupOf(about.group).offsets.set(about.topic, about.partition, committed)
    } else {
      const keyText = Buffer.from(key).toString("latin1")
      this.largeValuesByKey.delete(keyText)
      if (value !== undefined && value.length > eventBytesAtOnceMax) this.largeValuesByKey.set(keyText, Buffer.from(value))
      else this.apply(finishAtOnce(decodeEvent(key, value)))
    }
  }

  /** Must run after the last record. Returns why records were skipped as unreadable. */
  *finish(): Generator<void, ReadonlyArray<string>> {
    const causes: Array<string> = []
    for (const [keyText, value] of this.largeValuesByKey) {
      try {
        this.apply(yield* decodeEvent(Buffer.from(keyText, "latin1"), value))
      } catch (error) {
        if (!(error instanceof BytesError)) throw error
        causes.push(error.message)
      }
    }
    return causes
  }

  private apply(stored: StoredEvent | undefined): void {
    if (stored === undefined) return
    const group = this.groupOf(stored.groupId)
    group.modern ??= new GroupState()
    group.modern.apply(stored.event)
    group.modernSinceMs = stored.sinceMs ?? group.modernSinceMs
  }
}

/** Returns the groups by their ids. */
export const replayGroups = Effect.fnUntraced(function* (shard: Shard) {
  const replay = new GroupReplay()
  yield* replayState(shard, (record) => replay.take(record))
  for (const cause of yield* inSteps("kafka.group-replay", () => replay.finish())) {
    const warning = Effect.logWarning(`a large record of ${shard.id.topic} cannot be read, and is skipped`)
    yield* Effect.annotateLogs(warning, { tenant: shard.id.tenant, cause })
  }
  return replay.groupsById
})
