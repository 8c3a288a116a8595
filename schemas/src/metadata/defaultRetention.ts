/**
 * How a topic without a retention of its own follows the setting `kafka.topic.retentionSeconds`.
 *
 * The topic's field `retentionMs` always has the value in force, so storage and the previous release need no default. Settings of the topic
 * say where that value came from. Each of them counts only while the field agrees with it, because other tools change the field alone.
 */
import type { Topic, TopicSetting } from "./Topic.js"

export const builtInRetentionMs = 7 * 86_400_000

/** Precedes the name of a Kafka config that was set explicitly, if its field does not show that or is spelled differently. */
export const givenPrefix = "kafka.given."

/** Precedes the name of a Kafka config whose value came from a default other than the built-in one. */
export const inheritedPrefix = "kafka.inherited."

const givenKey = `${givenPrefix}retention.ms`
const inheritedKey = `${inheritedPrefix}retention.ms`

/** The shortest retention that a default can give the topic. It is 0 unless an earlier release, which never applied a new default, kept more. */
export const retentionFloorKey = "kafka.retention.floor.ms"

type Retained = Pick<Topic, "retentionMs" | "settings">

const textOf = (retentionMs: number | undefined): string => String(retentionMs ?? -1)
const settingOf = ({ settings }: Retained, name: string) => settings?.find(({ key }) => key === name)?.value
const isGiven = (topic: Retained): boolean => settingOf(topic, givenKey) === textOf(topic.retentionMs)

const withoutOrigin = (settings: Retained["settings"] = []): ReadonlyArray<TopicSetting> =>
  settings.filter(({ key }) => key !== givenKey && key !== inheritedKey && key !== retentionFloorKey)

export const followsDefaultRetention = (topic: Retained): boolean => {
  const inherited = settingOf(topic, inheritedKey)
  if (inherited === undefined && settingOf(topic, retentionFloorKey) === undefined) return false
  return !isGiven(topic) && textOf(topic.retentionMs) === (inherited ?? textOf(builtInRetentionMs))
}

/** Earlier releases did not always record the origin of a retention. They reported these values as defaults. */
const looksInherited = (topic: Retained, defaultMs: number | undefined): boolean =>
  topic.retentionMs !== undefined && [builtInRetentionMs, defaultMs].includes(topic.retentionMs) && !isGiven(topic)

/**
 * The retention and the settings that a topic must get under this default, or undefined if it needs no change. Until the upgrade is
 * finished, any topic may come from an earlier release, so none is shortened.
 */
export const underDefaultRetention = (topic: Retained, defaultMs: number | undefined, isUpgradeFinished: boolean) => {
  const follows = followsDefaultRetention(topic)
  if (!follows && (isUpgradeFinished || !looksInherited(topic, defaultMs))) return undefined
  const presentMs = topic.retentionMs ?? Number.POSITIVE_INFINITY
  const wantedMs = defaultMs ?? Number.POSITIVE_INFINITY
  const storedFloor = follows ? settingOf(topic, retentionFloorKey) : undefined
  const isProtected = storedFloor === undefined || (!isUpgradeFinished && wantedMs < presentMs)
  const floorMs = isProtected ? presentMs : Number(storedFloor)
  const nextMs = Math.max(wantedMs, floorMs)
  if (Number.isNaN(nextMs)) return undefined
  if (follows && nextMs === presentMs && (storedFloor === undefined || floorMs === Number(storedFloor))) return undefined
  const retentionMs = Number.isFinite(nextMs) ? nextMs : undefined
  const origin = [
    { key: retentionFloorKey, value: String(floorMs) },
    ...(retentionMs === builtInRetentionMs ? [] : [{ key: inheritedKey, value: textOf(retentionMs) }])
  ]
  return { retentionMs, settings: [...withoutOrigin(topic.settings), ...origin] }
}

/** The settings of a topic whose `retentionMs` a user has just chosen. They are unchanged unless the value could pass for a default. */
export const settingsForOwnRetention = (
  topic: Retained,
  defaultMs: number | undefined,
  isUpgradeFinished: boolean
): Retained["settings"] => {
  const own = withoutOrigin(topic.settings)
  const needsMark = own.length < (topic.settings?.length ?? 0) || (!isUpgradeFinished && looksInherited(topic, defaultMs))
  return needsMark ? [...own, { key: givenKey, value: textOf(topic.retentionMs) }] : topic.settings
}

/** The value of `kafka.topic.retentionSeconds` as a topic's `retentionMs`. */
export const retentionMsOfSetting = (seconds: number): number | undefined => (seconds === 0 ? undefined : seconds * 1000)
