/**
 * The cluster's compatibility level, which selects its defaults and some other behaviour (`schemas/config/Compatibility`).
 *
 * Invariant: only the operator changes the level. An upgrade, a change of the nodes, a restore and a recovery keep it.
 */
import { type ChangeName, changes, laterLevels, newestLevel, oldestLevel } from "@effectmq/schemas/config/Compatibility"
import { UpgradeNeeded } from "@effectmq/schemas/metadata/MetadataError"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { compatibilityLevel, compatibilityLevelName } from "@effectmq/schemas/metadata/CompatibilityLevel"
import { isAtLeast, releaseOf } from "@effectmq/schemas/metadata/Forms"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { version as ownVersion, releasedVersionOf } from "@effectmq/schemas/Version"
import { unrecordedLevel } from "../../legacy/unrecordedLevel.js"
import type { Image } from "../image/Image.js"

export const recordedLevelOf = ({ definitions }: Image): number | undefined => {
  const record = definitions.setOf(compatibilityLevel.kind, defaultTenant).byName.get(compatibilityLevelName)
  return record && JSON.parse(record.value).level
}

const readLevel = (image: Image): number =>
  recordedLevelOf(image) ?? (image.cluster === undefined ? newestLevel : unrecordedLevel(image))

/** Rules ask for the level while they process messages. */
const levelsByImage = new WeakMap<Image, number>()

/** It is above `newestLevel` if a later release has raised it. */
export const levelOf = (image: Image): number => {
  let level = levelsByImage.get(image)
  if (level === undefined) {
    level = readLevel(image)
    levelsByImage.set(image, level)
  }
  return level
}

export const hasChange = (image: Image, name: ChangeName): boolean => levelOf(image) >= changes[name].level

/** The level of a cluster that a node of this version creates. */
export const newestLevelOf = (version: string): number =>
  laterLevels.findLast(({ release }) => isAtLeast(version, release))?.level ?? oldestLevel

/** The first release that knows the level. It is undefined for the oldest level, and for one that this release does not know. */
export const releaseOfLevel = (level: number): string | undefined => laterLevels.find((later) => later.level === level)?.release

/** Names a registered node whose release does not know the level, if there is one. A single node knows every level that it accepts. */
export const upgradeNeededFor = ({ nodesById }: Image, level: number): UpgradeNeeded | undefined => {
  const release = releaseOfLevel(level)
  if (release === undefined || nodesById.size < 2) return undefined
  const old = [...nodesById.values()].find(({ version }) => !isAtLeast(version, release))
  return old && new UpgradeNeeded({ release: releasedVersionOf(release), nodeId: old.nodeId, version: old.version })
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

/**
 * The event that records the level of `before`, if that level is not recorded yet and would be different with the nodes of `after`.
 * In a rolling upgrade this is due when the last old node registers again. By then the leader runs the new release, and all nodes can read the event.
 *
 * A fenced node that cannot read the event does not hold it back, because there is no later chance. If that node returns, it stops until it is upgraded.
 */
export const keepLevel = (before: Image, after: Image, revision: number): ReadonlyArray<MetadataEvent> => {
  if (levelOf(after) === levelOf(before)) return []
  const event = recordLevel(levelOf(before), revision)
  const release = releaseOf(event)
  const running = [...after.nodesById.values()].filter(({ fencedAtMs }) => fencedAtMs === undefined)
  const isReadable = release === undefined || running.every(({ version }) => isAtLeast(version, release))
  return isReadable ? [event] : []
}
