/**
 * The compatibility level of a cluster whose metadata have no record of it, because it was created before there were levels.
 *
 * The level follows from the releases of the registered nodes. An upgrade replaces those, so `keepLevel` records the level in time.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import { clusterOrigin, clusterOriginName } from "@effectmq/schemas/legacy/ClusterOrigin"
import { isAtLeast } from "@effectmq/schemas/metadata/Forms"
import { restoredHistories } from "@effectmq/schemas/metadata/RestoredHistories"
import type { Image } from "../core/image/Image.js"

/** The development builds of 0.7.0 reported the version 0.6.1. */
const isRelease070 = (version: string): boolean => isAtLeast(version, "0.6.1") && !isAtLeast(version, "0.7.1")

export const unrecordedLevel = ({ definitions, nodesById }: Image): number => {
  // Release 0.7.1 gave the defaults of level 4 to the clusters that it created, and those of level 3 to the ones that it upgraded.
  if (definitions.setOf(clusterOrigin.kind, defaultTenant).byName.has(clusterOriginName)) return 4
  // The restore of an export drops the nodes. Release 0.7.0 was the first to record the histories that it restores.
  if (nodesById.size === 0) return definitions.ofKind(restoredHistories.kind).size > 0 ? 2 : 1
  const versions = Array.from(nodesById.values(), ({ version }) => version)
  // One node of 0.7.0 is enough: an older node beside it may have been dead for a long time.
  if (versions.some(isRelease070)) return 2
  return versions.every((version) => isAtLeast(version, "0.7.1")) ? 3 : 1
}
