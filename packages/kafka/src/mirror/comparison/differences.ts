/**
 * Puts the differences between a mirror's two sides into one list of bounded length.
 */
import type { MirroredTopicView } from "@effectmq/schemas/admin/Mirrors"
import { MirrorDifference } from "@effectmq/schemas/metadata/ClusterMirror"

const namedMax = 5
const perAreaMax = 50
const textLengthMax = 1000

/** Names the first few, and counts the others. */
export const someOf = (names: ReadonlyArray<string>): string =>
  names
    .slice(0, namedMax)
    .map((name) => name.slice(0, 150))
    .join(", ") + (names.length > namedMax ? ` and ${names.length - namedMax} more` : "")

/** One difference that ends with the names, or none if there are no names. */
export const naming = (
  area: MirrorDifference["area"],
  text: string,
  names: ReadonlyArray<string>,
  opensRights = false
): ReadonlyArray<MirrorDifference> =>
  names.length === 0 ? [] : [{ area, text: `${text}: ${someOf(names)}`, ...(opensRights && { opensRights }) }]

/** Sorts by area, and leaves out repetitions. */
export const listed = (all: ReadonlyArray<MirrorDifference>): ReadonlyArray<MirrorDifference> =>
  MirrorDifference.fields.area.literals.flatMap((area) => {
    const distinct = [...new Map(all.filter((one) => one.area === area).map((one) => [one.text, one])).values()]
    const shown = distinct.slice(0, perAreaMax).map((one) => ({ ...one, text: one.text.slice(0, textLengthMax) }))
    return distinct.length > perAreaMax ? [...shown, { area, text: "there are more differences of this kind" }] : shown
  })

export const recordDifferencesOf = (topics: ReadonlyArray<MirroredTopicView>): ReadonlyArray<MirrorDifference> => {
  const counted = (field: "lag" | "skipped") =>
    topics.flatMap((topic) => (topic[field] > 0 ? [`${topic[field]} of ${topic.name}`] : []))
  const unknown = topics.filter(({ state, unknownPartitions }) => state !== "copying" || unknownPartitions > 0)
  return [
    ...naming("records", "offsets that are not copied yet", counted("lag")),
    ...naming(
      "records",
      "topics that are not copied now, and may lack records",
      unknown.map(({ name }) => name)
    ),
    ...naming("records", "offsets that the source deleted before they were copied", counted("skipped"))
  ]
}
