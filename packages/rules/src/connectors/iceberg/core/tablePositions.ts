/**
 * The positions of partitions, which an Iceberg table stores in its properties. They survive the expiry of snapshots there.
 *
 *     effectmq.position.<topic>.<partition> = <logId>@<next offset>@<evidence> <logId>@<next offset>@<evidence> ...
 *
 * Each entry is for one history of the partition, and the one that was written last comes last.
 *
 * Invariant: a position changes only in the commit that adds the files of the records that it passes, and only from the value that their
 * writer had seen.
 */
import type { PartsProposal, Proposal } from "@effectmq/schemas/rpc/IcebergRpcs"
import { fail } from "../../../core/Values.js"
import { mixedSpecOf, type Table } from "./Table.js"

type Place = Pick<Proposal, "name" | "logId" | "partition">

interface Entry {
  readonly logId: string
  readonly until: number
  readonly evidence: string | undefined
}

export type Verdict = "committed" | "outdated"

/** More than the forks that a partition keeps. */
const historiesMax = 128
/** Evidence takes a few KiB, so only the last histories keep theirs. */
const evidencesMax = 16

const keyOf = ({ name, partition }: Place): string => `effectmq.position.${name}.${partition}`

const entriesOf = (properties: Table["properties"], place: Place): ReadonlyArray<Entry> =>
  (properties[keyOf(place)]?.split(" ") ?? []).map((text) => {
    const [, logId, until, evidence] =
      /^(\d+)@(\d{1,16})(?:@(.+))?$/.exec(text) ??
      fail(`the table property ${keyOf(place)} has a value that the connector did not write`)
    return { logId, until: Number(until), evidence }
  })

const textOf = (entries: ReadonlyArray<Entry>): string =>
  entries
    .slice(-historiesMax)
    .map(({ evidence, logId, until }, at, { length }) =>
      evidence === undefined || length - at > evidencesMax ? `${logId}@${until}` : `${logId}@${until}@${evidence}`
    )
    .join(" ")

export const positionIn = (properties: Table["properties"], place: Place): Entry | undefined =>
  entriesOf(properties, place).find(({ logId }) => logId === place.logId)

/** Decides which proposals the next snapshot takes. The verdicts and the changed properties hold once that snapshot is committed. */
export const judgeProposals = (table: Table | undefined, proposals: ReadonlyArray<PartsProposal>) => {
  const properties = { ...table?.properties }
  const changed: Record<string, string> = {}
  const accepted: Array<PartsProposal> = []
  const verdicts = proposals.map((proposal): Verdict => {
    const { evidence, expected, logId, specId, tableUuid, until } = proposal
    if (tableUuid !== table?.["table-uuid"]) return "outdated"
    const position = positionIn(properties, proposal)
    // An earlier attempt has succeeded, although its response was lost.
    if (position?.until === until && position.evidence === evidence) return "committed"
    if (position?.until !== expected || specId !== table["default-spec-id"]) return "outdated"
    if (mixedSpecOf(table) === undefined && proposal.files.some(({ isMixed }) => isMixed)) return "outdated"
    const others = entriesOf(properties, proposal).filter((entry) => entry.logId !== logId)
    const key = keyOf(proposal)
    changed[key] = properties[key] = textOf([...others, { logId, until, evidence }])
    accepted.push(proposal)
    return "committed"
  })
  return { accepted, changed, verdicts }
}
