import { expect, it } from "@effect/vitest"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { hostGroupOf } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { headerName } from "@effectmq/schemas/record/Headers"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { version } from "@effectmq/schemas/Version"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import { claimStored } from "../src/placement/claimStored.js"

it.live.each([
  ["$amqp/delayed", 1],
  ["an/mqtt/topic", undefined]
] as const)("a delayed message for %s gives its virtual host to the group %s", ([topic, groupId]) =>
  Effect.gen(function* () {
    for (const nodeId of [2, 3]) {
      const node = { nodeId, name: `node-${nodeId}`, version, addresses: [], roles: ["meta", "broker"] } as const
      yield* (yield* Controller).submit({ _tag: "RegisterNode", ...(yield* stamp), ...node })
    }
    const engine = yield* (yield* ShardEngines.ShardEngines).engine("memory")
    const shard = yield* engine.open(
      { tenant: "default", topic: "__delayed", partition: 0 },
      { durability: "fsync", cleanup: "compact" }
    )
    const builder = new RecordBatchBuilder()
    builder.append(Date.now(), "d:1", Buffer.from("payload"), [{ name: headerName.topic, value: topic }])
    yield* Effect.callback<void>((resume) => void shard.append(builder.finish(), () => resume(Effect.void)))

    yield* claimStored(1)
    expect(hostGroupOf((yield* Metadata).image(), "default")).toBe(groupId)
  }).pipe(Effect.provide([MetadataStore.layerMemory(), ShardEngines.layer<never, never>({})]))
)
