/**
 * The configs by which a topic stores its batches with one codec, whichever the producer chose.
 */
import type { Compression } from "@effectmq/schemas/record/RecordBatch"
import { type ConfigDefinition, type ConfigFields, configType, isWhole, setting, settingOf } from "../topics/ConfigDefinition.js"

export interface TopicCompression {
  readonly codec: Compression
  readonly level: number | undefined
}

const typeName = "compression.type"
const types = ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]

/** With 22, zstd takes 700 MiB for any batch, however small. */
const usedLevelMax = 19

const level = (codec: string, fallback: number, min: number, max: number): ConfigDefinition =>
  setting(
    `compression.${codec}.level`,
    configType.int,
    String(fallback),
    `a whole number from ${min} to ${max}`,
    (text) => isWhole(text, min, max),
    `The level at which the broker compresses with ${codec}.`
  )

export const compressionConfigs: ReadonlyArray<ConfigDefinition> = [
  setting(
    typeName,
    configType.string,
    "producer",
    types.join(", "),
    (text) => types.includes(text),
    "The codec with which batches of Kafka producers are stored; producer keeps theirs."
  ),
  level("gzip", -1, -1, 9),
  level("zstd", 3, -131_072, 22)
]

/** What other tools, or earlier releases, stored was not checked. */
const validText = (topic: ConfigFields, name: string): string | undefined => {
  const text = settingOf(topic, name)
  return text !== undefined && compressionConfigs.find((one) => one.name === name)?.accepts(text) === true ? text : undefined
}

/** undefined: as the producer chose. */
export const compressionOf = (topic: ConfigFields): TopicCompression | undefined => {
  const type = validText(topic, typeName) ?? "producer"
  if (type === "producer") return undefined
  const text = validText(topic, `compression.${type}.level`)
  return {
    codec: type === "uncompressed" ? "none" : (type as Compression),
    level: text === undefined ? undefined : Math.min(Number(text), usedLevelMax)
  }
}
