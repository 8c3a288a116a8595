/**
 * A share group's state in one partition, as a committed offset: the offset is the first unsettled one, and the metadata is
 *
 *     <token> <end> <gap>.<length>.<deliveries> ...
 *
 * with numbers in base 36: `end` counts from the offset, each gap from the run before. Empty metadata says that nothing is settled above.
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
