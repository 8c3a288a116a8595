/**
 * What a Kafka server does, with its defaults. Names in brackets are those of Kafka's own broker settings.
 */
import { builtInRetentionMs } from "@effectmq/schemas/metadata/defaultRetention"
import type { DelayedLimits } from "@effectmq/messaging/delayed/Delayed"
import type { StoredValue } from "@effectmq/schemas/config/DynamicSettings"
import { defaultTenant, type EngineName } from "@effectmq/schemas/Ids"
import type * as Result from "effect/Result"
import { defaultGroupLimits, type GroupCoordinatorLimits } from "./GroupCoordinatorLimits.js"
import type { TransactionOptions } from "./TransactionOptions.js"

/** Where clients are told to connect; what is not given is as the client came. */
export interface AdvertisedAddress {
  readonly host?: string | undefined
  readonly port?: number | undefined
  /** For clients that came by TLS. */
  readonly tlsPort?: number | undefined
}

/** Judges a change of a key of `effectmq config` beside the `stored` ones; undefined unsets it. Left: why it cannot be made. */
export type JudgeSetting = (
  stored: Iterable<readonly [key: string, value: StoredValue]>,
  key: string,
  value: StoredValue | undefined
) => Result.Result<unknown, string>

export interface KafkaOptions {
  /** Of clients that do not name one. */
  readonly tenant: string
  readonly nodeId: number
  /** Of the default listeners. */
  readonly advertised: AdvertisedAddress
  /** Of the listeners that have a name. */
  readonly advertisedByListener?: ReadonlyArray<Omit<AdvertisedAddress, "tlsPort"> & { readonly name: string }> | undefined
  /** Where what belongs to Kafka itself is kept, and topics of Kafka clients where nothing else is said. Default: see `usualEngine`. */
  readonly engine: EngineName
  /** Of topics made by Kafka clients that do not say; undefined: as `engine`. */
  readonly topicEngine?: EngineName | undefined
  /** Whether topics that do not say use the storage tier; false. */
  readonly isTierUsual?: boolean | undefined
  /** Whether a topic is made when a client first asks for it [auto.create.topics.enable]. */
  readonly autoCreateTopics: boolean
  /** Of topics whose maker does not say [num.partitions]. */
  readonly partitions: number
  /** Of topics made by Kafka clients that do not say; undefined keeps all [log.retention.ms]. */
  readonly retentionMs: number | undefined
  /** Largest request [socket.request.max.bytes]. */
  readonly requestBytesMax: number
  /** The limit on the elements of a request, and on the partitions of a fetch session or share session. Default 100,000. */
  readonly requestElementsMax?: number | undefined
  /** The limit on the unsettled records of one tenant's share groups on this node. Default 2,000,000. */
  readonly unsettledRecordsMax?: number | undefined
  /** The limit on the share sessions of one connection. Default 64. */
  readonly shareSessionsPerConnectionMax?: number | undefined
  /** Memory for requests that are not whole yet, of all connections [queued.max.request.bytes]. */
  readonly unfinishedBytesMax: number
  /** Largest answer to a fetch, but for a single batch that is larger [fetch.max.bytes]. */
  readonly fetchBytesMax: number
  /** Whether consumers with `client.rack` fetch from a replica in their rack. It is read at the start. Default false [replica.selector.class]. */
  readonly fetchFromFollowers?: boolean | undefined
  /** Largest batch [message.max.bytes]. */
  readonly batchBytesMax: number
  /** Size of a topic's segments where it does not say, to be told to clients; 128 MiB [log.segment.bytes]. */
  readonly segmentBytes?: number | undefined
  /** A connection that is silent for so long is closed [connections.max.idle.ms]. */
  readonly idleMs: number
  /** Idempotent producers that one partition remembers. Default 200,000. */
  readonly producersPerPartitionMax?: number | undefined
  /** The limits on the delayed records of one tenant in one shard group. The defaults are 1,000,000 records and 256 MiB. */
  readonly delayed?: Partial<DelayedLimits> | undefined
  readonly groups: GroupCoordinatorLimits
  /** Default: `defaultTransactionOptions`. */
  readonly transactions?: TransactionOptions | undefined
}

export const defaultKafkaOptions: KafkaOptions = {
  tenant: defaultTenant,
  nodeId: 1,
  advertised: {},
  engine: "file",
  autoCreateTopics: true,
  partitions: 1,
  retentionMs: builtInRetentionMs,
  requestBytesMax: 100 * 1024 * 1024,
  unfinishedBytesMax: 256 * 1024 * 1024,
  fetchBytesMax: 16 * 1024 * 1024,
  batchBytesMax: 1024 * 1024 + 12,
  idleMs: 10 * 60 * 1000,
  groups: defaultGroupLimits
}

/** Of the engines that a composition has: `file`, else another that outlives the process, else `memory`. */
export const usualEngine = (engines: ReadonlyArray<{ readonly name: EngineName }>): EngineName =>
  (engines.find(({ name }) => name === "file") ?? engines.find(({ name }) => name !== "memory"))?.name ?? "memory"
