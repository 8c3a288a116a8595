/**
 * The compatibility level of data from before there were levels. It follows from the releases of the registered nodes, so it must be
 * recorded before those change.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import { restoredHistories } from "@effectmq/schemas/metadata/RestoredHistories"
import { isAtLeast } from "@effectmq/schemas/Version"
import type { Image } from "../image/Image.js"

/** The development builds of 0.7.0 reported the version 0.6.1. */
const isRelease070 = (version: string): boolean => isAtLeast(version, "0.6.1") && !isAtLeast(version, "0.7.1")

export const unrecordedLevel = ({ definitions, nodesById }: Image): number => {
  // Release 0.7.1 wrote this record into the clusters that it created. They have level 4, and the ones that it upgraded have level 3.
  if (definitions.setOf("cluster-origin", defaultTenant).byName.has("created-by")) return 4
  // The restore of an export drops the nodes. Release 0.7.0 was the first to record the histories that it restores.
  if (nodesById.size === 0) return definitions.ofKind(restoredHistories.kind).size > 0 ? 2 : 1
  const versions = Array.from(nodesById.values(), ({ version }) => version)
  // One node of 0.7.0 is enough: an older node beside it may have been dead for a long time.
  if (versions.some(isRelease070)) return 2
  return versions.every((version) => isAtLeast(version, "0.7.1")) ? 3 : 1
}
