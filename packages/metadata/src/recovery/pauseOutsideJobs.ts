/**
 * Restored metadata have the addresses and passwords of the original cluster, which may still run. Its copy must not take messages from
 * other systems, or send them any, before the operator says so.
 */
import { clusterMirrors } from "@effectmq/schemas/metadata/ClusterMirror"
import { type ConnectorOptions, connectors } from "@effectmq/schemas/metadata/Connector"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { isFinalized } from "../core/cluster/compatibility.js"
import { type Defined, list } from "../core/image/definitionReads.js"
import type { Image } from "../core/image/Image.js"

/** A folder counts as another system, because the original may write to it too. */
const reachesOutside = (options: ConnectorOptions): boolean =>
  options.type !== "shovel" || (options.from?.url ?? options.to.url) !== undefined

/** The revision stays, because a job compares it with the versions at which its partitions have forked. */
const put = (kind: string, { name, revision, tenant }: Defined<unknown>, value: object) =>
  ({ _tag: "DefinitionPut", tenant, kind, name, revision, value: JSON.stringify(value) }) satisfies MetadataEvent

export const pauseOutsideJobs = (image: Image) => [
  ...list(image, connectors)
    .filter(({ value: { options } }) => options.isPaused !== true && reachesOutside(options))
    .map((one) =>
      put(connectors.kind, one, { ...one.value, options: { ...one.value.options, isPaused: true }, isPausedByRestore: true })
    ),
  // The previous release has no paused mirrors. A mirror that goes on only reads from its source.
  ...(isFinalized(image) ? list(image, clusterMirrors) : [])
    .filter(({ value }) => value.ending === undefined)
    .map((one) => put(clusterMirrors.kind, one, { ...one.value, isPausedByRestore: true }))
]
