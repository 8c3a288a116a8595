/**
 * The feature levels that ApiVersions reports [KIP-584]. Clients choose protocols by them.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { KafkaOptions } from "../options/KafkaOptions.js"
import { defaultTransactionOptions } from "../options/TransactionOptions.js"

interface Feature {
  readonly name: string
  readonly levelMax: number
  level(options: KafkaOptions): number
}

/** Kafka's 4.0-IV3. Tools take the broker's version from it, and show a level that is newer than themselves as unknown. */
const metadataLevel = 25

const features: ReadonlyArray<Feature> = [
  { name: "group.version", levelMax: 1, level: () => 1 },
  { name: "metadata.version", levelMax: metadataLevel, level: () => metadataLevel },
  { name: "share.version", levelMax: 1, level: () => 1 },
  {
    name: "transaction.version",
    levelMax: 2,
    level: ({ transactions = defaultTransactionOptions }) => transactions.version
  }
]

/** Version 3 of ApiVersions may not name a range that begins at 0. */
const supportedFeatures = features.map(({ levelMax, name }) => ({ name, minVersion: 1, maxVersion: levelMax }))

export const featuresOf = (image: Image, options: KafkaOptions) => ({
  supportedFeatures,
  finalizedFeaturesEpoch: image.version,
  finalizedFeatures: features.map(({ level, name }) => ({
    name,
    maxVersionLevel: level(options),
    minVersionLevel: level(options)
  }))
})
