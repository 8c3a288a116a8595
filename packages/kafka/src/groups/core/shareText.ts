/**
 * A share group's state in one partition, as a committed offset: the offset is the first unsettled one, and the metadata is
 *
 *     <token> <end>:<partitions> <gap>.<length>.<deliveries> ...
 *
 * with numbers in base 36: `end` counts from the offset, each gap from the run before. Empty metadata says that nothing is settled above.
 * `partitions` is the number that the topic had when the group began to read it. Release 0.10.0 ignores that part, and does not write it.
 */
import type { LeasesState } from "@effectmq/queues/core/Leases"
import type { CommittedOffset } from "./GroupRecords.js"

type Stored = Pick<CommittedOffset, "metadata" | "offset">

/** A string of the log has at most 32,767 bytes. */
const runCharactersMax = 32_000

/** Runs that do not fit are left out, with all behind them: those records are delivered again. */
export const encodeShare = (token: string, { end, runs }: LeasesState, charactersMax = runCharactersMax): Stored => {
  const offset = runs[0]?.from ?? end
  let text = ""
  let at = offset
  for (const { deliveryCount, from, to } of runs) {
    const word = ` ${[from - at, to - from, deliveryCount].map((number) => number.toString(36)).join(".")}`
    if (text.length + word.length > charactersMax) return { offset, metadata: `${token} ${(from - offset).toString(36)}${text}` }
    text += word
    at = to
  }
  return { offset, metadata: `${token} ${(end - offset).toString(36)}${text}` }
}

export const withFirstPartitions = ({ metadata, offset }: Stored, count: number): Stored => ({
  offset,
  metadata: (metadata || " 0").replace(/^\S* \w+/, `$&:${count.toString(36)}`)
})

/** The number of partitions that a topic had when the group began to read it, by the group's states in it. Undefined if there are none. */
export const firstPartitionsOf = (storedByPartition: ReadonlyMap<number, Stored> | undefined): number | undefined => {
  let count: number | undefined
  for (const [partition, { metadata }] of storedByPartition ?? []) {
    const noted = /^\S* \w+:(\w+)/.exec(metadata)
    if (noted !== null) return Number.parseInt(noted[1], 36)
    count = Math.max(count ?? 0, partition + 1)
  }
  return count
}

export const tokenOf = ({ metadata }: Stored): string => metadata.split(" ", 1)[0] ?? ""

export const decodeShare = ({ metadata, offset }: Stored): LeasesState => {
  const [, end = "0", ...words] = metadata.split(" ")
  let at = offset
  const runs = words.map((word) => {
    const [gap = 0, length = 0, deliveryCount = 0] = word.split(".").map((digits) => Number.parseInt(digits, 36))
    const from = at + gap
    at = from + length
    return { from, to: at, deliveryCount }
  })
  return { end: offset + Number.parseInt(end, 36), runs }
}

/** Records from `startOffset` up to `endOffset` that are not settled. */
export const shareLag = (stored: Stored, startOffset: number, endOffset: number): number => {
  const { end, runs } = decodeShare(stored)
  const within = (from: number, to: number) => Math.max(0, Math.min(to, endOffset) - Math.max(from, startOffset))
  return runs.reduce((sum, { from, to }) => sum + within(from, to), within(end, endOffset))
}
