/**
 * The cluster's compatibility level (`schemas/metadata/CompatibilityLevel`), and the releases that may run at it.
 *
 * Invariant: only the operator ends the way back to the previous release. An upgrade, a migration, a restore and a recovery never do.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import {
  compatibilityLevel,
  compatibilityLevelName,
  newestLevel,
  newestRelease,
  previousLevel,
  previousRelease
} from "@effectmq/schemas/metadata/CompatibilityLevel"
import { UpgradeNeeded } from "@effectmq/schemas/metadata/MetadataError"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { Node } from "@effectmq/schemas/metadata/Node"
import { isAtLeast, version as ownVersion } from "@effectmq/schemas/Version"
import type { Image } from "../image/Image.js"
import { unrecordedLevel } from "./unrecordedLevel.js"

/** It is above `newestLevel` if a later release has raised it. */
export const levelOf = (image: Image): number => {
  const record = image.definitions.setOf(compatibilityLevel.kind, defaultTenant).byName.get(compatibilityLevelName)
  if (record !== undefined) return JSON.parse(record.value).level
  return image.cluster === undefined ? newestLevel : unrecordedLevel(image)
}

/** The one gate: a format or a message that the previous release cannot read is used only once the operator has finished the upgrade. */
export const isFinalized = (image: Image): boolean => levelOf(image) >= newestLevel

export const needsMigration = (image: Image): boolean => levelOf(image) < previousLevel

/** The level of a cluster that a node of this version creates. */
export const levelOfRelease = (version: string): number => (isAtLeast(version, newestRelease) ? newestLevel : previousLevel)

/** Names a registered node that keeps the operator from finishing the upgrade, if there is one. A single node runs this release. */
export const upgradeNeededToFinalize = ({ nodesById }: Image): UpgradeNeeded | undefined => {
  const old = nodesById.size < 2 ? undefined : [...nodesById.values()].find(({ version }) => !isAtLeast(version, newestRelease))
  return old && new UpgradeNeeded({ release: newestRelease, nodeId: old.nodeId, version: old.version })
}

/** Refuses a node whose release cannot read the cluster's formats. */
export const upgradeNeededToJoin = (
  image: Image,
  { nodeId, version }: Pick<Node, "nodeId" | "version">
): UpgradeNeeded | undefined => {
  const release = isFinalized(image) ? newestRelease : previousRelease
  if (isAtLeast(version, release)) return undefined
  // A composition may give its nodes any version, so a node is old only beside a newer one.
  const isOld = [...image.nodesById.values()].some((other) => other.nodeId !== nodeId && isAtLeast(other.version, release))
  return isOld ? new UpgradeNeeded({ release, nodeId, version }) : undefined
}

/** A later release has raised the level, so the data may be in formats that this release would misread. */
export class UnknownLevel extends UpgradeNeeded {
  constructor(
    readonly level: number,
    nodeId: number
  ) {
    super({ release: `later than ${ownVersion}`, nodeId, version: ownVersion })
  }

  override get message() {
    const problem = `the data have compatibility level ${this.level}, and release ${this.version} knows the levels up to ${newestLevel}`
    return `${problem}. Start the release that raised the level, or a later one. To go back, restore a backup from before it was raised`
  }
}

export const recordLevel = (level: number, revision: number): MetadataEvent => ({
  _tag: "DefinitionPut",
  tenant: defaultTenant,
  kind: compatibilityLevel.kind,
  name: compatibilityLevelName,
  revision,
  value: JSON.stringify({ level })
})

/** The event that records the level of `before`, if that level has no record and would be different with the nodes of `after`. */
export const keepLevel = (before: Image, after: Image, revision: number): ReadonlyArray<MetadataEvent> =>
  levelOf(after) === levelOf(before) ? [] : [recordLevel(levelOf(before), revision)]
