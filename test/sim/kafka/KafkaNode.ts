/**
 * One node that serves Kafka alone, on a simulated disk and the network in memory, with a topic of one partition and one for transactions. Its metadata are made
 * anew with every start, the same each time.
 */
import * as KafkaServer from "@effectmq/kafka/KafkaServer"
import { defaultGroupLimits } from "@effectmq/kafka/options/GroupCoordinatorLimits"
import * as Messaging from "@effectmq/messaging/Messaging"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import * as MemoryNetwork from "@effectmq/network/MemoryNetwork"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as AclAuthorizer from "@effectmq/security/AclAuthorizer"
import * as Bans from "@effectmq/security/Bans"
import * as OptionalParts from "@effectmq/security/OptionalParts"
import { Disk, type DiskService } from "@effectmq/storage/disk/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import type { VirtualHost } from "@effectmq/testing/world/VirtualHost"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as References from "effect/References"
import * as Scope from "effect/Scope"
import { transactionTopic } from "../../../packages/testing/src/workloads/transactionWorkload.js"
import { anybody, waitFor } from "../SimNode.js"
import { topic } from "./KafkaWire.js"

export type FileOptions = Omit<FileEngine.FileEngineOptions, "directory">

const topicMade = Layer.effectDiscard(
  Effect.gen(function* () {
    const controller = yield* Controller
    const made = { _tag: "CreateTopic", ...(yield* stamp), tenant: defaultTenant, name: topic, partitions: 1 } as const
    yield* controller.submit({ ...made, engine: "file", cleanup: "delete", durability: "fsync" })
    yield* controller.submit({ ...made, ...(yield* stamp), ...transactionTopic, engine: "file", durability: "fsync" })
  })
)

const layerOf = (disk: DiskService, file: FileOptions) => {
  const engine = FileEngine.layerDisk({ ...file, directory: "/data" }).pipe(Layer.provide(Layer.succeed(Disk, disk)))
  const kafka = { groups: { ...defaultGroupLimits, initialRebalanceDelayMs: 0 } }
  return KafkaServer.layerStrict({ listeners: [{ kind: "tcp", host: "127.0.0.1", port: 9092 }], kafka }).pipe(
    Layer.provide(
      Layer.mergeAll(anybody, AclAuthorizer.layerAllowAll, Bans.layerNone, OptionalParts.layerNone, Messaging.layer())
    ),
    Layer.provide(topicMade),
    Layer.provideMerge(MemoryNetwork.layer()),
    Layer.provide(Layer.mergeAll(ShardEngines.layerOf([engine]), MetadataStore.layerMemory(), ConnectionLimits.layer())),
    Layer.provide(PrometheusMeters.layer()),
    Layer.provide(Layer.merge(Logger.layer([]), Layer.succeed(References.MinimumLogLevel, "None")))
  )
}

export interface KafkaNode {
  readonly network: MemoryNetwork.MemoryNetworkService
  /** Stops in order; false where the machine stopped meanwhile. */
  readonly stop: () => Promise<boolean>
}

/** Starts a node from what is on the disk; `halted` where the machine stopped meanwhile. */
export const startKafkaNode = async (
  host: VirtualHost,
  disk: DiskService,
  file: FileOptions
): Promise<KafkaNode | { readonly failure: string } | "halted"> => {
  const scope = Effect.runSync(Scope.make())
  let exit: Exit.Exit<Context.Context<MemoryNetwork.MemoryNetwork>, unknown> | undefined
  void Effect.runPromiseExit(Layer.buildWithScope(layerOf(disk, file), scope)).then((result) => {
    exit = result
  })
  await waitFor(host, () => exit !== undefined)
  const built = exit as Exit.Exit<Context.Context<MemoryNetwork.MemoryNetwork>, unknown> | undefined
  if (host.halted()) return "halted"
  if (built === undefined || Exit.isFailure(built)) return { failure: built === undefined ? "no end" : String(built.cause) }
  return {
    network: Context.get(built.value, MemoryNetwork.MemoryNetwork),
    stop: async () => {
      let done = false
      void Effect.runPromiseExit(Scope.close(scope, Exit.void)).then(() => {
        done = true
      })
      return waitFor(host, () => done)
    }
  }
}
