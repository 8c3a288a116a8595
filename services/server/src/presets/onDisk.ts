/**
 * The preset that stores a node's data in files. A broker in memory does not load it.
 */
import { join } from "node:path"
import { clashes } from "@effectmq/admin/ServerSettings"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { RaftNode } from "@effectmq/raft/RaftNode"
import * as SqliteRaftStore from "@effectmq/raft/SqliteRaftStore"
import type { ConfigError } from "@effectmq/schemas/config/ConfigError"
import { overlay } from "@effectmq/schemas/config/DynamicSettings"
import { version } from "@effectmq/schemas/Version"
import * as DirectoryLock from "@effectmq/storage/disk/DirectoryLock"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { BaseServices } from "../ServerTypes.js"
import { base, memoryOptions, type ProtocolSettings, withSettings } from "./protocolPresets.js"

const keptKeys = ["amqp.queues.nackCountsAsFailure"]

export const oldestDiskCallIn = (directory: string) => () => NodeDisk.make.oldestCall?.(directory)

/** Like `inMemory`, but stores everything in files below `directory`, which it locks. */
export const onDisk = (
  directory: string,
  settings: ProtocolSettings = {}
): Layer.Layer<BaseServices | RaftNode, ConfigError | StorageError | MetadataStore.MetadataStartError> =>
  withSettings(({ atStart, live, overlaid }) => {
    const { "node.id": nodeId, "node.name": name, "node.roles": roles } = live.current
    const file = live.map((now) => ({
      directory: join(directory, "shards"),
      syncIntervalMs: now["storage.wal.syncIntervalMs"],
      segmentBytes: now["storage.segmentBytes"]
    }))
    return Layer.merge(
      ShardEngines.layer({ memory: live.map(memoryOptions), file }),
      MetadataStore.layer({ node: { nodeId, name, version, addresses: [], roles } })
    ).pipe(
      // A migration may have stored settings. They cannot change while the directory is open, because these presets have no admin API.
      Layer.tap((context) =>
        Effect.sync(() => {
          const stored = [...Context.get(context, Metadata).image().configByKey.inOrder()]
          const kept = stored.filter(([key]) => keptKeys.includes(key) && !Object.hasOwn(settings, key))
          overlaid.set(overlay(atStart, kept, clashes))
        })
      ),
      Layer.provide(SqliteRaftStore.layer({ filename: join(directory, "raft.sqlite") })),
      Layer.provide(DirectoryLock.layer(directory))
    )
  }).pipe(Layer.provideMerge(base({ ...settings, "data.dir": directory })))
