/**
 * Which offsets of a group have outlived their retention.
 */
import type { OffsetPlace } from "../core/GroupOffsets.js"
import type { ConvertibleGroup } from "../ModernGroups.js"

type Group = Pick<ConvertibleGroup, "classic" | "offsets"> & Partial<Pick<ConvertibleGroup, "modern">>

/** Nobody is in it or about to come. */
export const isDeserted = ({ classic, modern }: Group): boolean =>
  classic.isDeserted && classic.state === "empty" && (modern?.size ?? 0) === 0

/** Offsets that no member reads, and that were committed, in a group that has been empty, since `oldestMs` or earlier. */
export const expiredOffsets = (group: Group & { readonly sinceMs: number }, oldestMs: number): ReadonlyArray<OffsetPlace> => {
  const { classic, modern, offsets, sinceMs } = group
  // A share group that forgot its state would pass over records.
  if (modern?.type === "share" || !offsets.hasCommitUntil(oldestMs)) return []
  if (modern === undefined && classic.protocolType === undefined)
    return offsets.places((_, { committedMs }) => committedMs <= oldestMs)
  if (isDeserted(group)) return sinceMs > oldestMs ? [] : offsets.places((_, { committedMs }) => committedMs <= oldestMs)
  const topics = modern?.topicNames() ?? (classic.state === "stable" ? classic.topics() : undefined)
  return topics === undefined ? [] : offsets.places((topic, { committedMs }) => !topics.has(topic) && committedMs <= oldestMs)
}
