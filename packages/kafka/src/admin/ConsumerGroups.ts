/**
 * What the admin API needs to know of Kafka clients and their consumer groups. Adapter: `KafkaProtocol`; tests bring their own.
 */
import type { GroupOperations } from "../groups/GroupOperations.js"
import type { TenantTopics } from "../topics/TenantTopics.js"
import type { ConnectedClient } from "@effectmq/network/clients/ConnectedClient"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"

export interface ConsumerGroupsService {
  /** Those of one tenant. */
  groups(tenant: string): Effect.Effect<GroupOperations, StorageError | OffsetOutOfRange>
  topics(tenant: string): Effect.Effect<TenantTopics, StorageError | OffsetOutOfRange>
  clients(tenant: string): Iterable<ConnectedClient>
}

export class ConsumerGroups extends Context.Service<ConsumerGroups, ConsumerGroupsService>()("@effectmq/server/ConsumerGroups") {}
