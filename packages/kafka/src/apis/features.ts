/**
 * The feature levels that ApiVersions reports [KIP-584]. Clients choose protocols by them.
 */
import { clusterHas } from "@effectmq/schemas/Features"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { KafkaOptions } from "../options/KafkaOptions.js"
import { defaultTransactionOptions } from "../options/TransactionOptions.js"
import { hasTransactions } from "../transactions/Transactions.js"

interface Feature {
  readonly name: string
  readonly levelMax: number
  /** 0: it is off. */
  level(image: Image, options: KafkaOptions): number
}

/** Any node may become a group's coordinator, and older ones know neither the consumer protocol nor share groups. */
const groupsLevel = (image: Image): number => (clusterHas(image, "modern-groups") ? 1 : 0)

/** Kafka's 4.0-IV3. Tools take the broker's version from it, and show a level that is newer than themselves as unknown. */
const metadataLevel = 25

const features: ReadonlyArray<Feature> = [
  { name: "group.version", levelMax: 1, level: groupsLevel },
  { name: "metadata.version", levelMax: metadataLevel, level: () => metadataLevel },
  { name: "share.version", levelMax: 1, level: groupsLevel },
  {
    name: "transaction.version",
    levelMax: 2,
    level: (image, { transactions = defaultTransactionOptions }) => (hasTransactions(image) ? transactions.version : 0)
  }
]

/** Version 3 of ApiVersions may not name a range that begins at 0. */
const supportedFeatures = features.map(({ levelMax, name }) => ({ name, minVersion: 1, maxVersion: levelMax }))

export const featuresOf = (image: Image, options: KafkaOptions) => ({
  supportedFeatures,
  finalizedFeaturesEpoch: image.version,
  finalizedFeatures: features
    .map(({ level, name }) => ({ name, maxVersionLevel: level(image, options), minVersionLevel: level(image, options) }))
    .filter(({ maxVersionLevel }) => maxVersionLevel > 0)
})
