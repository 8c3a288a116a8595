/**
 * The messages that a lane appends together, and the publishers that wait for the outcome.
 */
import type { PackedIds } from "@effectmq/eventsource/deduplication/SourceIdSet"
import type { SourcedAppend } from "@effectmq/eventsource/deduplication/DestinationSources"
import type { Entry } from "../delivery/Entry.js"
import type { Publisher } from "../Queue.js"

export class LaneBatch {
  readonly entries: Array<Entry> = []
  readonly publishers: Array<Publisher> = []
  readonly tags: Array<number> = []
  /** The messages that have no entry in memory. */
  otherCount = 0
  otherBytes = 0
  /** The size of all bodies. */
  bytes = 0
  /** The offset of its message, if that is a `SplitMessage`. */
  splitOffset: number | undefined
  claimedIds: PackedIds | undefined
  /** Set when the batch is complete, if it has source ids. */
  sourced: SourcedAppend | undefined

  answer(isAccepted: boolean): void {
    const { publishers, tags } = this
    for (let index = 0; index < publishers.length; index++) publishers[index].settled(tags[index], isAccepted)
  }
}
