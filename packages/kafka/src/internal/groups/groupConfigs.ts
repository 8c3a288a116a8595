/**
 * The configs of a group, which Kafka's admin calls keep in the metadata. The group need not exist.
 */
import { configsKey, type Image } from "@effectmq/metadata/core/Image"
import type { GroupCoordinatorLimits } from "../../groups/GroupCoordinator.js"
import { configType, isWhole } from "../../topics/ConfigDefinition.js"
import type { ModernType } from "./core/GroupState.js"

export interface GroupConfig {
  readonly name: string
  readonly type: number
  readonly fallback: string
  /** Completes "must be ...". */
  readonly expected: string
  readonly doc: string
  accepts(text: string): boolean
}

const whole = (name: string, fallback: number, min: number, max: number, doc: string): GroupConfig => ({
  name,
  type: configType.int,
  fallback: String(fallback),
  expected: `a whole number from ${min} to ${max}`,
  accepts: (text) => isWhole(text, min, max),
  doc
})

export const usualTimes = ({ heartbeatIntervalMs = 5000, memberTimeoutMs = 45_000 }: GroupCoordinatorLimits) => ({
  heartbeatIntervalMs,
  memberTimeoutMs
})

export const groupConfigs = (limits: GroupCoordinatorLimits): ReadonlyArray<GroupConfig> => {
  const { heartbeatIntervalMs, memberTimeoutMs } = usualTimes(limits)
  const { sessionTimeoutMsMax: max, sessionTimeoutMsMin: min } = limits
  return ["consumer"].flatMap((type) => [
    whole(
      `${type}.heartbeat.interval.ms`,
      heartbeatIntervalMs,
      100,
      max,
      "Time between heartbeats; at most a third of the timeout."
    ),
    whole(`${type}.session.timeout.ms`, memberTimeoutMs, min, max, "A member is removed when it was silent for so long.")
  ])
}

/** Those that are set. */
export const groupTexts = (image: Image, tenant: string, groupId: string): ReadonlyMap<string, string> =>
  new Map(
    image.configsByKey.get(configsKey({ tenant, kind: "group", name: groupId }))?.values.map(({ key, value }) => [key, value])
  )

export const memberTimes = (texts: ReadonlyMap<string, string>, limits: GroupCoordinatorLimits, type: ModernType) => {
  const usual = usualTimes(limits)
  const sessionTimeoutMs = Number(texts.get(`${type}.session.timeout.ms`) ?? usual.memberTimeoutMs)
  const intervalMs = Number(texts.get(`${type}.heartbeat.interval.ms`) ?? usual.heartbeatIntervalMs)
  return { sessionTimeoutMs, heartbeatIntervalMs: Math.min(intervalMs, Math.floor(sessionTimeoutMs / 3)) }
}
