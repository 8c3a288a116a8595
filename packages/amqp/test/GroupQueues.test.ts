/**
 * Which shard group a link to a queue leads to.
 */
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { changed, implicitGroup } from "@effectmq/metadata/core/placement/Groups"
import { amqpHomesTopic } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as Meters from "@effectmq/metrics/PrometheusMeters"
import type { NodeTarget, NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import { defaultTenant as tenant } from "@effectmq/schemas/Ids"
import { version } from "@effectmq/schemas/Version"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, it } from "vitest"
import { GroupQueues } from "../src/cluster/GroupQueues.js"
import * as MetadataDefinitions from "../src/MetadataDefinitions.js"
import * as Queues from "../src/Queues.js"

const parts = Layer.merge(MetadataDefinitions.layer, Queues.layerMemory).pipe(
  Layer.provideMerge(MetadataStore.layerMemory()),
  Layer.provide(Meters.layerMemory)
)

it.each(["recorded", "implicit"])(
  "the queues of a removed node's %s group begin again in the group of the default tenant",
  (kind) =>
    Effect.gen(function* () {
      const [metadata, { submit }] = [yield* Metadata, yield* Controller]
      for (const nodeId of [1, 2, 3, 4]) {
        const node = { nodeId, name: `node-${nodeId}`, version, addresses: [], roles: ["broker", "journal"] } as const
        if (!metadata.image().nodesById.has(String(nodeId))) yield* submit({ _tag: "RegisterNode", ...(yield* stamp), ...node })
      }
      const groups = (kind === "recorded" ? [1, 2, 3] : [1, 2]).map((nodeId) => changed(implicitGroup(nodeId), {}))
      yield* submit({ _tag: "ChangeGroups", ...(yield* stamp), groups, locations: [] })
      yield* submit({ _tag: "CreateTopic", ...(yield* stamp), tenant, name: amqpHomesTopic, partitions: 1, owners: [2] })
      const queue = { kind: "queue", name: "q", autoDelete: false, arguments: "", placement: { group: 3, id: "one" } } as const
      yield* submit({ _tag: "ChangeAmqp", ...(yield* stamp), tenant, put: [queue], deleted: [] })

      let connected = (_group: number) => {}
      const transport = {
        accept: () => Effect.void,
        connect: ({ nodeId }: NodeTarget) => Effect.sync(() => connected(nodeId))
      } as unknown as NodeTransportService
      const queues = yield* GroupQueues.make({ groupId: 2, epoch: 0 } as ActiveGroup, metadata, transport, () => {})
      const reached = Effect.callback<number | "nothing">((resume) => {
        connected = (group) => resume(Effect.succeed(group))
        queues.link(3).ports.connect(
          () => expect.unreachable(),
          () => resume(Effect.succeed("nothing"))
        )
      })
      expect(yield* reached).toBe(3)
      yield* submit({ _tag: "UnregisterNode", ...(yield* stamp), nodeId: 3 })
      expect(yield* reached).toBe(2)

      // An implicit group without queues needs no record.
      yield* submit({ _tag: "UnregisterNode", ...(yield* stamp), nodeId: 4 })
      expect([...metadata.image().groupsById.keys()].sort()).toEqual(["1", "2", "3"])
    }).pipe(Effect.scoped, Effect.provide(parts), Effect.runPromise)
)
