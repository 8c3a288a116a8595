/**
 * A durable shared group as a restart finds it, and how it fits the log.
 */
import { limitedBacklog, type Ranges, RangeList, type SourceBacklog } from "../../log/BacklogRanges.js"
import type { GroupPlace } from "../../subscribers/GroupSnapshot.js"
import type { StoredSnapshot } from "./GroupRecords.js"

/** The snapshot of a group, with the hand-outs that were written after it. */
export interface StoredGroup {
  readonly positions: ReadonlyArray<number>
  /** By source and offset. */
  readonly placesByKey: ReadonlyMap<string, GroupPlace>
  readonly backlog?: ReadonlyArray<SourceBacklog> | undefined
}

/**
 * Limits a group to a log that has lost its last records, because new messages take their offsets. Returns undefined if the group fits as it
 * is. Any other result must be durable before the log grows.
 */
export const limitedSnapshot = (group: StoredGroup, logEnds: ReadonlyArray<number>): StoredSnapshot | undefined => {
  const endOf = (source: number) => logEnds[source] ?? Number.POSITIVE_INFINITY
  const places = [...group.placesByKey.values()].filter(({ offset, source }) => offset < endOf(source))
  const fits =
    places.length === group.placesByKey.size &&
    group.positions.every((position, source) => Math.max(position, group.backlog?.[source].knownEnd ?? 0) <= endOf(source))
  if (fits) return undefined
  return {
    positions: group.positions.map((position, source) => Math.min(position, endOf(source))),
    places,
    backlog: group.backlog?.map((stored, source) => limitedBacklog(stored, endOf(source)))
  }
}

/**
 * The stored ranges, with the places that the feed has yet to read. A transferred message can be taken ahead of the feed, which then counts
 * its offset as part of a gap.
 */
export const unreadRanges = ({ backlog, placesByKey, positions }: StoredGroup, source: number): Ranges => {
  const ranges = backlog?.[source].ranges ?? []
  const bounds: Array<readonly [start: number, end: number]> = []
  for (let at = 0; at < ranges.length; at += 2) bounds.push([ranges[at], ranges[at + 1]])
  for (const place of placesByKey.values())
    if (place.source === source && place.offset >= positions[source]) bounds.push([place.offset, place.offset + 1])
  const list = new RangeList(Number.POSITIVE_INFINITY, backlog?.[source].knownEnd)
  for (const [start, end] of bounds.sort(([one], [other]) => one - other)) list.add(start, end)
  return list.ranges
}
