/**
 * Reads `__consumer_offsets` into the last state of each group.
 */
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { GroupOffsets } from "../../groups/core/GroupOffsets.js"
import { decodeGroup, decodeOffset, readGroupKey, type StoredGroup } from "../../groups/core/GroupRecords.js"
import { decodeEvent } from "./core/eventRecords.js"
import { GroupState } from "./core/GroupState.js"

export interface ReplayedGroup {
  readonly offsets: GroupOffsets
  classic: (StoredGroup & { readonly sinceMs: number }) | undefined
  /** Counts only if it has epochs, and then goes before `classic`. */
  modern: GroupState | undefined
  modernSinceMs: number
}

export class GroupReplay {
  readonly groupsById = new Map<string, ReplayedGroup>()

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
      const stored = decodeEvent(key, value)
      if (stored === undefined) return
      const group = this.groupOf(stored.groupId)
      group.modern ??= new GroupState()
      group.modern.apply(stored.event)
      group.modernSinceMs = stored.sinceMs ?? group.modernSinceMs
    }
  }
}
