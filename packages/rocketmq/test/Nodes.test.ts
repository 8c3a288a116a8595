/**
 * The bounds of the lists that a node gives to RocketMQ's admin tools.
 */
import { nodeFrameBytesMax } from "@effectmq/network/nodes/NodeTransport"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import { expect, it } from "vitest"
import { makeNodes, type Nodes } from "../src/broker/Nodes.js"

const tenant = "default"

/** Asks a single node that has `count` groups and `count` clients. Returns the list and the number of logged lines. */
const listOf = async <A>(count: number, ask: (nodes: Nodes) => Effect.Effect<ReadonlyArray<A>, unknown>) => {
  const client = {
    tenant,
    clientId: "c",
    host: "h",
    groups: new Set(["g"]),
    consumptions: new Map(),
    producers: new Set(["g"]),
    producerKey: (_kind: string, name: string) => name
  }
  const clients = { all: [{ ...client, tenant: "other" }, ...Array(count).fill(client)], metadata: { onChange: () => () => {} } }
  const coordinator = { groups: () => Array(count).fill("g".repeat(240)), hasPositionIn: () => true }
  const consumers = { homes: () => [tenant, "other"].map((name) => ({ tenant: name, coordinator })) }
  let lineCount = 0
  const list = await Effect.flatMap(makeNodes(1, clients as never, consumers as never, undefined as never), ask).pipe(
    Effect.scoped,
    Effect.provide(Logger.layer([Logger.make(() => lineCount++)])),
    Effect.runPromise
  )
  return { list, lineCount }
}

const groupsOfTopic = (nodes: Nodes) => nodes.ask(1, "GroupsOfTopic", { tenant, topic: "t" })

it.each<[string, number, (nodes: Nodes) => Effect.Effect<ReadonlyArray<unknown>, unknown>]>([
  ["groups of a topic", 60_000, groupsOfTopic],
  ["consumers of a group", 10_000, (nodes) => nodes.ask(1, "ConsumersOfGroup", { tenant, group: "g" })],
  ["producers of a group", 10_000, (nodes) => nodes.ask(1, "ProducersOfGroup", { tenant, group: "g" })]
])("the list of the %s is cut after %i, with a warning", async (_name, max, ask) => {
  const [whole, cut] = [await listOf(max, ask), await listOf(max + 1, ask)]
  expect([whole.list.length, whole.lineCount]).toEqual([max, 0])
  expect([cut.list.length, cut.lineCount]).toEqual([max, 1])
})

it("the longest list of groups fits into a frame between nodes", async () => {
  const { list } = await listOf(100_000, groupsOfTopic)
  expect(JSON.stringify(list).length).toBeLessThan(nodeFrameBytesMax - 1024)
})
