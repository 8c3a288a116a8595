/**
 * One config of a topic as Kafka's tools see it: a text with a name.
 */
import type { TopicConfig } from "@effectmq/schemas/metadata/Topic"
import type { KafkaOptions } from "../options/KafkaOptions.js"

/** The protocol's numbers for the kinds of a config. */
export const configType = { boolean: 1, string: 2, int: 3, short: 4, long: 5, double: 6, list: 7 } as const

/** What of a topic the configs say; what is not there keeps all, or binds nothing. */
export type ConfigFields = Omit<TopicConfig, "partitions"> & { readonly engine?: string | undefined }

export interface ConfigDefinition {
  readonly name: string
  readonly type: number
  readonly doc: string
  /** What holds where nobody says. */
  fallback(options: KafkaOptions): string
  /** The text of a topic that differs from nothing. */
  read(topic: ConfigFields): string | undefined
  /** What a text must be; completes "must be ...". */
  readonly expected: string
  accepts(text: string): boolean
  /** Kept among the topic's settings, under its own name; the others have a field of the metadata. */
  readonly isSetting: boolean
}

/** The greatest number that Kafka's tools write: there is no limit. */
export const longMax = "9223372036854775807"

/** Whole numbers as Kafka has them, up to 64 bits. */
export const isWhole = (text: string, min: number, max = Number.POSITIVE_INFINITY): boolean =>
  /^-?\d{1,19}$/.test(text) && BigInt(text) <= BigInt(longMax) && Number(text) >= min && Number(text) <= max

/** The elements of a list, each once. */
export const wordsOf = (text: string): ReadonlyArray<string> =>
  text.trim() === "" ? [] : [...new Set(text.split(",").map((word) => word.trim()))]

/** A value as Kafka shows it, however it was spelled. */
export const canonicalText = (type: number, given: string): string => {
  const text = given.trim()
  switch (type) {
    case configType.boolean:
      return text.toLowerCase()
    case configType.int:
    case configType.long:
      return /^[+-]?\d{1,30}$/.test(text) ? String(BigInt(text)) : text
    case configType.double:
      return /^[\d.eE+-]+$/.test(text) ? String(Number(text)).replace(/^\d$/, "$&.0") : text
    case configType.list:
      return wordsOf(text).join(",")
    default:
      return text
  }
}

export const settingOf = ({ settings }: ConfigFields, name: string): string | undefined =>
  settings?.find(({ key }) => key === name)?.value

/** A config that is kept as it was said. */
export const setting = (
  name: string,
  type: number,
  fallback: string | ((options: KafkaOptions) => string),
  expected: string,
  accepts: (text: string) => boolean,
  doc: string
): ConfigDefinition => ({
  name,
  type,
  doc,
  expected,
  accepts,
  fallback: typeof fallback === "string" ? () => fallback : fallback,
  read: (topic) => settingOf(topic, name),
  isSetting: true
})
