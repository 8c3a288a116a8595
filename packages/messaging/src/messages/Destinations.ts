/**
 * The other shard groups that get a message by way of this group's log. They are named in the record, so reading the log again needs no routes.
 */
import { headerName } from "@effectmq/schemas/record/Headers"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { interned } from "../collections/interned.js"

export interface Destinations {
  readonly groupIds: ReadonlyArray<number>
  /** The record is a copy for those groups. This group's subscribers skip it. */
  readonly isCopy: boolean
  readonly headers: ReadonlyArray<RecordHeader>
}

/** From the header's value: the group ids, separated by commas, and after `!` in a copy. */
export const parseDestinations = interned((value): Destinations => {
  const isCopy = value.startsWith("!")
  const ids = isCopy ? value.slice(1) : value
  return { groupIds: ids === "" ? [] : ids.split(",").map(Number), isCopy, headers: [{ name: headerName.destinations, value }] }
})

export const noDestinations = parseDestinations("")

export const destinationsOf = (groupIds: ReadonlyArray<number>): Destinations => parseDestinations(groupIds.join(","))

export const copyFor = (groupId: number): Destinations => parseDestinations(`!${groupId}`)
