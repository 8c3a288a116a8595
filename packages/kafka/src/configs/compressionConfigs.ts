/**
 * The configs by which a topic stores its batches with one codec, whichever the producer chose.
 */
import { compressionLevels, compressionTypes } from "@effectmq/storage/topics/TopicCompression"
import { type ConfigDefinition, configType, isWhole, setting } from "./ConfigDefinition.js"

const level = (codec: string, { fallback, max, min }: Readonly<Record<"fallback" | "max" | "min", number>>): ConfigDefinition =>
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
    "compression.type",
    configType.string,
    "producer",
    compressionTypes.join(", "),
    (text) => compressionTypes.includes(text),
    "The codec with which batches are stored; producer keeps the codec of the producer."
  ),
  level("gzip", compressionLevels.gzip),
  level("zstd", compressionLevels.zstd)
]
