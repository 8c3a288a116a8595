/**
 * The configs of a group, which Kafka's admin calls keep in the metadata. The group need not exist.
 */
import { configsKey, type Image } from "@effectmq/metadata/core/image/Image"
import type { GroupCoordinatorLimits } from "../options/GroupCoordinatorLimits.js"
import { configType, isWhole } from "../configs/ConfigDefinition.js"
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

const choice = (name: string, words: ReadonlyArray<string>, doc: string): GroupConfig => ({
  name,
  type: configType.string,
  fallback: words[0] ?? "",
  expected: words.join(" or "),
  accepts: (text) => words.includes(text),
  doc
})

/** Of `by_duration:PnDTnHnMn.nS`; undefined for anything else. */
const agoMsOf = (text: string): number | undefined => {
  const match = /^by_duration:P(?!$)(?:(\d{1,6})D)?(?:T(?!$)(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,9}(?:\.\d{1,9})?)S)?)?$/i.exec(
    text
  )
  return match === null
    ? undefined
    : Math.round([86_400_000, 3_600_000, 60_000, 1000].reduce((sum, unitMs, at) => sum + unitMs * Number(match[at + 1] ?? 0), 0))
}

const startConfig: GroupConfig = {
  ...choice(
    "share.auto.offset.reset",
    ["latest", "earliest", "by_duration:PnDTnHnMn.nS"],
    "Where the group begins in a partition that is new to it."
  ),
  accepts: (text) => text === "latest" || text === "earliest" || agoMsOf(text) !== undefined
}
const lockConfig = whole(
  "share.record.lock.duration.ms",
  30_000,
  100,
  3_600_000,
  "A record that is not acknowledged within this time is redelivered."
)
const deliveriesConfig = whole("share.delivery.count.limit", 5, 2, 1000, "A record is archived after this many deliveries.")
const locksConfig = whole(
  "share.partition.max.record.locks",
  2000,
  100,
  10_000,
  "Maximum acquired, unacknowledged records per partition."
)
const isolationConfig = choice(
  "share.isolation.level",
  ["read_uncommitted", "read_committed"],
  "Whether records of open and aborted transactions are delivered."
)
const renewConfig = {
  ...choice("share.renew.acknowledge.enable", ["true", "false"], "Whether members may renew their locks."),
  type: configType.boolean
}
const shareConfigs = [startConfig, lockConfig, deliveriesConfig, locksConfig, isolationConfig, renewConfig]

export interface ShareSettings {
  readonly start: "latest" | "earliest" | { readonly agoMs: number }
  readonly lockMs: number
  readonly deliveryCountMax: number
  readonly locksMax: number
  readonly isCommittedOnly: boolean
  readonly mayRenew: boolean
}

export const shareSettings = (texts: ReadonlyMap<string, string>): ShareSettings => {
  const textOf = ({ fallback, name }: GroupConfig) => texts.get(name) ?? fallback
  const start = textOf(startConfig)
  return {
    start: start === "latest" || start === "earliest" ? start : { agoMs: agoMsOf(start) ?? 0 },
    lockMs: Number(textOf(lockConfig)),
    deliveryCountMax: Number(textOf(deliveriesConfig)),
    locksMax: Number(textOf(locksConfig)),
    isCommittedOnly: textOf(isolationConfig) === "read_committed",
    mayRenew: textOf(renewConfig) === "true"
  }
}

export const usualTimes = ({ heartbeatIntervalMs = 5000, memberTimeoutMs = 45_000 }: GroupCoordinatorLimits) => ({
  heartbeatIntervalMs,
  memberTimeoutMs
})

export const groupConfigs = (limits: GroupCoordinatorLimits): ReadonlyArray<GroupConfig> => {
  const { heartbeatIntervalMs, memberTimeoutMs } = usualTimes(limits)
  const { sessionTimeoutMsMax: max, sessionTimeoutMsMin: min } = limits
  const times = ["consumer", "share"].flatMap((type) => [
    whole(
      `${type}.heartbeat.interval.ms`,
      heartbeatIntervalMs,
      100,
      max,
      "Time between heartbeats; at most a third of the timeout."
    ),
    whole(`${type}.session.timeout.ms`, memberTimeoutMs, min, max, "A member is removed after this long without a heartbeat.")
  ])
  return [...times, ...shareConfigs]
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
