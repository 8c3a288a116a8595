/**
 * The stored form of a backlog's ranges, which sessions and shared groups have in common: the number of sources, and for each source its
 * known end, the number of its bounds, and each bound as the distance from the one before. The two numbers are unsigned varints, and the
 * other integers are zigzag varlongs.
 */
import type { ByteReader } from "@effectmq/bytes/ByteReader"
import type { ByteWriter } from "@effectmq/bytes/ByteWriter"
import type { SourceBacklog } from "./BacklogRanges.js"

export const putSourceBacklogs = (writer: ByteWriter, sources: ReadonlyArray<SourceBacklog>): void => {
  writer.unsignedVarint(sources.length)
  for (const { knownEnd, ranges } of sources) {
    writer.varlong(knownEnd)
    writer.unsignedVarint(ranges.length)
    for (let at = 0; at < ranges.length; at++) writer.varlong(at === 0 ? ranges[at] : ranges[at] - ranges[at - 1])
  }
}

export const getSourceBacklogs = (reader: ByteReader): ReadonlyArray<SourceBacklog> =>
  Array.from({ length: reader.unsignedVarint() }, () => {
    const knownEnd = reader.varlong()
    const ranges: Array<number> = []
    for (let left = reader.unsignedVarint(), bound = 0; left > 0; left--) ranges.push((bound += reader.varlong()))
    return { knownEnd, ranges }
  })
