/** The admin API of several nodes or processes, linked in memory. */
import { Message } from "@effectmq/messaging/messages/Message"
import { Messaging } from "@effectmq/messaging/Messaging"
import { Metadata } from "@effectmq/metadata/Metadata"
import { MemoryNodes } from "@effectmq/network/nodes/MemoryNodeTransport"
import { settingsWith } from "@effectmq/schemas/config/Settings"
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as AdminApi from "@effectmq/admin/AdminApi"
import { ServedProtocols } from "@effectmq/admin/Protocol"
import * as AdminServer from "@effectmq/admin/AdminServer"
import { NodeState } from "@effectmq/admin/NodeState"
import { processStep } from "../src/processes/ProcessPart.js"
import { adminApi, parts, request } from "./adminHarness.js"

const startNode = (
  links: MemoryNodes,
  nodeId: number,
  other: { nodeId: number; fencedAtMs: number | undefined },
  hasProtocols = true
) =>
  Effect.gen(function* () {
    const own = yield* Layer.build(parts(settingsWith({ "node.id": nodeId })))
    const metadata = Context.get(own, Metadata)
    const node = { ...other, name: "other", version: "1", addresses: [], roles: ["broker"] as const, registeredAtMs: 0 }
    const nodesById = metadata.image().nodesById.set(String(other.nodeId), { ...node, rpcAddress: `node-${other.nodeId}:1` })
    const api = hasProtocols ? adminApi() : Layer.provide(AdminApi.layerStrict, Layer.succeed(ServedProtocols, new Map()))
    const server = yield* api.pipe(
      Layer.provideMerge(AdminServer.layer({ host: "127.0.0.1", port: 0, token: undefined, metrics: true })),
      Layer.provide(links.layer(nodeId)),
      Layer.build,
      Effect.provideService(Metadata, { ...metadata, image: () => ({ ...metadata.image(), nodesById }) }),
      Effect.provide(own)
    )
    return {
      state: Context.get(own, NodeState),
      space: yield* Context.get(own, Messaging).space("default"),
      ask: (path: string, method = "GET") => Effect.provide(request(path, { method }), server)
    }
  })

const startPair = (nodeId: number, fencedAtMs?: number) =>
  Effect.gen(function* () {
    const links = new MemoryNodes()
    const first = yield* startNode(links, 1, { nodeId, fencedAtMs })
    return { links, first, second: yield* startNode(links, nodeId, { nodeId: 1, fencedAtMs: undefined }) }
  })

it.live("a node is not ready while any of its processes has a fault", () =>
  Effect.gen(function* () {
    const { first, second } = yield* startPair(1 + processStep)
    first.state.phase = "serving"
    expect((yield* first.ask("/health/ready")).status).toBe(200)
    second.state.faults.push(() => "the disk is full")
    const body = { fault: "process 2: the disk is full" }
    expect(yield* first.ask("/health/ready")).toMatchObject({ status: 503, body })
    expect(yield* first.ask("/api/v1/status")).toMatchObject({ body })
  })
)

it.live("a session is not called unknown while a node does not answer", () =>
  Effect.gen(function* () {
    const { first, links } = yield* startPair(2)
    expect((yield* first.ask("/api/v1/sessions/far")).status).toBe(404)
    links.cut(1, 2)
    expect(yield* first.ask("/api/v1/sessions/far")).toMatchObject({ status: 503, body: { error: "NodeUnavailable" } })
    expect((yield* first.ask("/api/v1/sessions/here")).status).toBe(200)
    expect((yield* first.ask("/api/v1/sessions/far?tenant=none")).status).toBe(404)
  })
)

it.live("a lost node may have a session, but no connection", () =>
  Effect.gen(function* () {
    const { first } = yield* startPair(2, 1000)
    expect((yield* first.ask("/api/v1/sessions/far", "DELETE")).status).toBe(503)
    expect((yield* first.ask("/api/v1/connections/kafka-2-1", "DELETE")).status).toBe(404)
  })
)

it.live("a retained message is deleted on all nodes", () =>
  Effect.gen(function* () {
    const { first, second, links } = yield* startPair(2)
    const message = new Message("t", Buffer.from("x"), 0, 1, 0, true, undefined, 1000, 0, "", undefined)
    for (const { space } of [first, second]) space.publish(message)
    const remove = Effect.map(first.ask("/api/v1/retained/t", "DELETE"), ({ status }) => status)
    links.cut(1, 2)
    expect(yield* remove).toBe(503)
    links.heal()
    expect(yield* remove).toBe(204)
    expect([first.space.retained.count, second.space.retained.count]).toEqual([0, 0])
    expect(yield* remove).toBe(404)
  })
)

it.live("a node without protocols passes their resources on to a broker", () =>
  Effect.gen(function* () {
    const links = new MemoryNodes()
    const first = yield* startNode(links, 1, { nodeId: 2, fencedAtMs: undefined }, false)
    yield* startNode(links, 2, { nodeId: 1, fencedAtMs: 1000 })
    expect((yield* first.ask("/api/v1/sessions")).body.sessions).toHaveLength(2)
    expect((yield* first.ask("/api/v1/sessions/away", "DELETE")).status).toBe(204)
    expect((yield* first.ask("/api/v1/sessions")).body.sessions).toMatchObject([{ clientId: "here" }])
    expect((yield* first.ask("/api/v1/nonsense")).status).toBe(404)
    links.cut(1, 2)
    expect(yield* first.ask("/api/v1/sessions")).toMatchObject({ status: 503, body: { error: "NodeUnavailable" } })
    expect((yield* first.ask("/api/v1/users")).status).toBe(200)
  })
)
