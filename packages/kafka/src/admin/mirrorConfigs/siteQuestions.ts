/**
 * The questions that a mirror asks an EffectMQ source, for which Kafka's protocol has no request.
 *
 * A question is a DescribeConfigs request for only the reserved topic `__effectmq_site`, with a path as its only key. The answer is JSON in
 * base64, divided among as many configs as it needs. Other brokers and earlier releases answer that they have no such topic.
 *
 * | path            | answer                                                  |
 * | --------------- | ------------------------------------------------------- |
 * | `/access`       | `SiteAccess`                                            |
 * | `/jobs`         | the `JobReport`s of the broker that is asked            |
 * | `/registry`     | `SiteRegistry`                                          |
 * | `/registry/...` | what Confluent's API has at that path, or null for none |
 * | `/follows/A,B`  | the histories that topics follow: `SourceSwitches`      |
 * | `/sources/...`  | the source ids of a partition's batches: `outputIds`    |
 */
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type * as Effect from "effect/Effect"
import type { Client } from "../../sessions/Session.js"
import type { ShownConfig } from "../../configs/describeConfigs.js"

export const siteTopic = "__effectmq_site"

/** Their names fit into one Kafka string. */
export const topicsPerQuestion = 100

export interface SiteQuestion {
  readonly path: string
  readonly client: Client
  /** The client may describe the cluster, and so read its ACLs. */
  readonly mayDescribe: boolean
}

/** `ClusterMirrors` adds its node here. It is built after the Kafka server, because it also needs the rules and connectors. */
export const siteByNode = new WeakMap<MetadataService, (question: SiteQuestion) => Effect.Effect<ReadonlyArray<ShownConfig>>>()
