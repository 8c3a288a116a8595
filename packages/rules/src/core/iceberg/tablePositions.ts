/**
 * The positions of partitions, which an Iceberg table stores in its properties. They survive the expiry of snapshots there.
 *
 *     effectmq.position.<topic>.<partition> = <logId>:<next offset> <logId>:<next offset> ...
 *
 * Each entry is for one history of the partition, and the one that was written last comes last.
 *
 * Invariant: a position changes only in the commit that adds the files of the records that it passes, and only from the value that their
 * writer had seen.
 */
import type { Proposal } from "@effectmq/schemas/rpc/IcebergRpcs"
import { fail } from "../Values.js"
import type { Table } from "./Table.js"

type Place = Pick<Proposal, "name" | "logId" | "partition">

export type Verdict = "committed" | "outdated"

/** More than the forks that a partition keeps. */
const historiesMax = 128

const keyOf = ({ name, partition }: Place): string => `effectmq.position.${name}.${partition}`

const entriesOf = (properties: Table["properties"], place: Place): ReadonlyArray<string> => {
  const entries = properties[keyOf(place)]?.split(" ") ?? []
  return entries.every((entry) => /^\d+:\d{1,16}$/.test(entry))
    ? entries
    : fail(`the table property ${keyOf(place)} has a value that the connector did not write`)
}

const isOf = ({ logId }: Place, entry: string): boolean => entry.startsWith(`${logId}:`)

export const positionIn = (properties: Table["properties"], place: Place): number | undefined => {
  const entry = entriesOf(properties, place).find((one) => isOf(place, one))
  return entry === undefined ? undefined : Number(entry.split(":")[1])
}

/** Decides which proposals the next snapshot takes. The verdicts and the changed properties hold once that snapshot is committed. */
export const judgeProposals = (table: Table | undefined, proposals: ReadonlyArray<Proposal>) => {
  const properties = { ...table?.properties }
  const changed: Record<string, string> = {}
  const accepted: Array<Proposal> = []
  const verdicts = proposals.map((proposal): Verdict => {
    const { expected, logId, specId, tableUuid, until } = proposal
    if (tableUuid !== table?.["table-uuid"]) return "outdated"
    const position = positionIn(properties, proposal)
    // An earlier attempt has succeeded, although its response was lost.
    if (position === until) return "committed"
    if (position !== expected || specId !== table["default-spec-id"]) return "outdated"
    const others = entriesOf(properties, proposal).filter((entry) => !isOf(proposal, entry))
    const key = keyOf(proposal)
    changed[key] = properties[key] = [...others, `${logId}:${until}`].slice(-historiesMax).join(" ")
    accepted.push(proposal)
    return "committed"
  })
  return { accepted, changed, verdicts }
}
