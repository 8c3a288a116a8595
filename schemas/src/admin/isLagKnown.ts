/**
 * Whether the lag of a mirrored topic can be shown. The lag is that of the last contact with the source, which says nothing while copying fails.
 */
import type { MirroredTopicView } from "./Mirrors.js"

export const isLagKnown = ({ problem, unknownPartitions }: MirroredTopicView): boolean =>
  unknownPartitions === 0 && problem === undefined
