/**
 * The arithmetic and the wording of a reset of offsets, which Kafka's and RocketMQ's groups, the command line and the dashboard share.
 */
import type { ConfirmedOffset, OffsetChange, ResetGroupBody } from "./Groups.js"

type Position = Pick<OffsetChange, "offset" | "startOffset" | "endOffset">

/** Why the request is invalid, if it is. */
export const resetProblem = ({ only, shift, timeMs, to, topic }: ResetGroupBody): string | undefined => {
  if ([to, timeMs, shift].filter((target) => target !== undefined).length !== 1) return "expected one of to, timeMs and shift"
  return only !== undefined && topic === undefined ? "partitions need a topic" : undefined
}

/** The next record that the group would get. Retention may have deleted the one at its committed offset. */
const nextOffsetOf = ({ offset, startOffset }: Position): number => Math.max(offset ?? 0, startOffset)

/** The new offset for a target other than a time. It always lies within the partition. */
export const offsetAfterReset = ({ shift = 0, to }: Pick<ResetGroupBody, "shift" | "to">, position: Position): number => {
  const { endOffset, startOffset } = position
  if (to === "earliest") return startOffset
  if (to === "latest") return endOffset
  return Math.min(endOffset, Math.max(startOffset, to ?? nextOffsetOf(position) + shift))
}

/** The number of records that the group skips, or a negative number of records that it reads again. */
export const skippedBy = (change: OffsetChange): number => change.newOffset - Math.min(nextOffsetOf(change), change.endOffset)

/** The group's offsets before and after a reset, by topic and partition, for the record of the change. */
export const resetStates = (changes: ReadonlyArray<OffsetChange>) => {
  const offsets = (field: "offset" | "newOffset") =>
    Object.fromEntries(changes.map((change) => [`${change.topic}/${change.partition}`, change[field]]))
  return { before: offsets("offset"), after: offsets("newOffset") }
}

/** The field `confirmed` of the reset that follows this preview. */
export const confirmationOf = (preview: ReadonlyArray<OffsetChange>): ReadonlyArray<ConfirmedOffset> =>
  preview.map(({ newOffset, offset, partition, topic }) => ({ topic, partition, offset, newOffset }))

/** The planned changes with the new offsets that were confirmed, or the reason why the preview no longer holds. */
export const asConfirmed = (
  planned: ReadonlyArray<OffsetChange>,
  confirmed: ReadonlyArray<ConfirmedOffset> | undefined
): ReadonlyArray<OffsetChange> | string => {
  if (confirmed === undefined) return planned
  const outdated = (what: string) => `${what} changed since the preview, so nothing was reset: preview it again`
  const byPartition = new Map(confirmed.map((one) => [`${one.partition} ${one.topic}`, one]))
  if (byPartition.size !== planned.length) return outdated("the group's partitions have")
  const changes: Array<OffsetChange> = []
  for (const change of planned) {
    const { endOffset, offset, partition, startOffset, topic } = change
    const seen = byPartition.get(`${partition} ${topic}`)
    if (seen === undefined || seen.offset !== offset || seen.newOffset > endOffset)
      return outdated(`the offset in partition ${partition} of ${topic} has`)
    // Retention may have deleted the confirmed record meanwhile.
    changes.push({ ...change, newOffset: Math.max(seen.newOffset, startOffset) })
  }
  return changes
}

const counted = (value: number, noun: string): string => `${value.toLocaleString("en")} ${noun}${value === 1 ? "" : "s"}`

/** For example "The group skips 600 unread records in 2 topics." */
export const resetSummary = (changes: ReadonlyArray<OffsetChange>): string => {
  const clauseOf = (sign: number, words: (records: number) => string): ReadonlyArray<string> => {
    const moved = changes.filter((change) => Math.sign(skippedBy(change)) === sign)
    const records = moved.reduce((sum, change) => sum + sign * skippedBy(change), 0)
    return records === 0 ? [] : [`${words(records)} in ${counted(new Set(moved.map(({ topic }) => topic)).size, "topic")}`]
  }
  const clauses = [
    ...clauseOf(1, (records) => `skips ${counted(records, "unread record")}`),
    ...clauseOf(-1, (records) => `reads ${counted(records, "record")} again`)
  ]
  return `The group ${clauses.join(", and ") || "skips and repeats no records"}.`
}
