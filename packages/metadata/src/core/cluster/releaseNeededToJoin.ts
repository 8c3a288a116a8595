/**
 * Keeps out a node whose release would break a feature that the cluster uses. The admin API turns such a feature on only when all
 * registered nodes know it, and this check covers the nodes that are added or rolled back later.
 */
import { versionHas, versionOf } from "@effectmq/schemas/Features"
import { clusterMirrors } from "@effectmq/schemas/metadata/ClusterMirror"
import { type AnyConnector, anyConnectors, releaseNeededBy } from "@effectmq/schemas/metadata/Connector"
import { isAtLeast } from "@effectmq/schemas/metadata/Forms"
import type { Node } from "@effectmq/schemas/metadata/Node"
import { version as ownVersion } from "@effectmq/schemas/Version"
import { recordedLevelOf, releaseOfLevel } from "./compatibility.js"
import type { Image } from "../image/Image.js"

function* releasesOfFeatures(image: Image): Generator<string | undefined> {
  // A level without a record follows from the nodes themselves, and enables no new format.
  const level = recordedLevelOf(image)
  if (level !== undefined) yield releaseOfLevel(level)
  if (image.definitions.ofKind(clusterMirrors.kind).size > 0) yield versionOf("cluster-mirrors")
  for (const { byName } of image.definitions.ofKind(anyConnectors.kind).values()) {
    for (const { value } of byName.values()) yield releaseNeededBy((JSON.parse(value) as AnyConnector).options)
  }
}

/** Returns the release that the node needs, or undefined if its version is enough. */
export const releaseNeededToJoin = (image: Image, { nodeId, version }: Pick<Node, "nodeId" | "version">): string | undefined => {
  // A release without definitions stops at the first one, before it registers. If such a version meets one, a composition has chosen it.
  if (!versionHas(version, "definitions")) return image.groupsById.size > 0 ? versionOf("shard-groups") : undefined
  if (isAtLeast(version, ownVersion)) return undefined
  // A registered node may always restart.
  if (image.nodesById.get(String(nodeId))?.version === version) return undefined
  // If all other nodes report this version too, their composition has chosen it. This also accepts a single node.
  if ([...image.nodesById.values()].every((other) => other.nodeId === nodeId || other.version === version)) return undefined
  let needed = version
  for (const release of releasesOfFeatures(image)) if (release !== undefined && !isAtLeast(needed, release)) needed = release
  return needed === version ? undefined : needed
}
