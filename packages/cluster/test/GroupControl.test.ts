import { Controller, stamp } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { version } from "@effectmq/schemas/Version"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { joinGroups } from "../src/nodes/joinGroups.js"
import { drain } from "../src/placement/GroupControl.js"

const nodeOf = (nodeId: number) =>
  ({ nodeId, name: `node-${nodeId}`, version, addresses: [], roles: ["meta", "broker"] }) as const

it("a drain waits for a live node that has not recorded its shard group, but not for a dead one", () =>
  Effect.gen(function* () {
    const [metadata, controller] = [yield* Metadata, yield* Controller]
    for (const nodeId of [2, 3]) yield* controller.submit({ _tag: "RegisterNode", ...(yield* stamp), ...nodeOf(nodeId) })
    for (const nodeId of [1, 2])
      yield* joinGroups({ location: { nodeId, host: `host-${nodeId}`, groups: 1 }, incarnation: "a", hasData: true })
    expect(yield* Effect.flip(drain(2))).toMatchObject({ _tag: "InvalidMembership", nodeId: 3 })

    yield* controller.submit({ _tag: "FenceNode", ...(yield* stamp), nodeId: 3 })
    yield* drain(2)
    expect(metadata.image().locationsByNode.get("2")?.isDraining).toBe(true)
    expect(yield* Effect.flip(drain(3))).toMatchObject({ _tag: "InvalidMembership", nodeId: 3 })
  }).pipe(Effect.provide(MetadataStore.layerMemory({ node: nodeOf(1) })), Effect.runPromise))
