/**
 * Answers that grow with the number of objects let the event loop turn while they are built.
 */
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { ClusterControl } from "@effectmq/metadata/ClusterControl"
import { implicitGroup } from "@effectmq/metadata/core/placement/Groups"
import { emptyImage, type Image } from "@effectmq/metadata/core/image/Image"
import { Table } from "@effectmq/metadata/core/image/Table"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { AdminCaller, administrator } from "../src/AdminCaller.js"
import * as BansResource from "../src/access/BansResource.js"
import * as ClusterResource from "../src/cluster/ClusterResource.js"
import * as TenantsResource from "../src/access/TenantsResource.js"
import { dispatch } from "../src/http/dispatch.js"

/** The values need only the members that the route reads. */
const tableOf = <V>(entries: ReadonlyArray<readonly [string, object]>): Table<V> =>
  entries.reduce((table, [key, value]) => table.set(key, value as V), Table.empty<V>())

const get = async (responder: Effect.Effect<unknown, unknown, unknown>, path: string, image: Image, caller = administrator) => {
  const answer = responder.pipe(
    Effect.provideService(HttpServerRequest.HttpServerRequest, HttpServerRequest.fromWeb(new Request(`http://admin${path}`))),
    Effect.provideService(AdminCaller, caller),
    Effect.provideService(Metadata, { image: () => image, staleMs: () => 0 } as never)
  ) as Effect.Effect<HttpServerResponse.HttpServerResponse>
  return HttpServerResponse.toWeb(await Effect.runPromise(answer)).json()
}

/** Counts calls in each turn of the event loop. Every look at the clock takes 20 ms, so that a job pauses wherever it may. */
const countPerTurn = () => {
  let nowMs = performance.now()
  const clock = vi.spyOn(performance, "now").mockImplementation(() => (nowMs += 20))
  onTestFinished(() => clock.mockRestore())
  let [count, countMax] = [0, 0]
  const counted = <A>(value: A): A => {
    if (count === 0) setImmediate(() => (count = 0))
    countMax = Math.max(countMax, ++count)
    return value
  }
  return { counted, mostInOneTurn: () => countMax }
}

const names = Array.from({ length: 20_000 }, (_, at) => `name-${at}`)

it("lists the bans in force in steps", async () => {
  const { counted, mostInOneTurn } = countPerTurn()
  const banOf = (value: string) => ({
    value,
    get untilMs() {
      return counted(value === "name-7" ? 1 : undefined)
    }
  })
  const image: Image = {
    ...emptyImage,
    tenantsById: tableOf([["default", {}]]),
    bansByKey: tableOf([...names.map((name) => [`default/user/${name}`, banOf(name)] as const), ["other/user/x", banOf("x")]])
  }
  const inForce = names.filter((name) => name !== "name-7").sort()
  expect(await get(dispatch(BansResource.handlers), "/bans", image)).toEqual(inForce.map((value) => ({ value })))
  expect(mostInOneTurn()).toBeLessThan(names.length / 2)
})

it("lists the tenants in steps and in the order of names, and only its own to the user of a tenant", async () => {
  const { counted, mostInOneTurn } = countPerTurn()
  const tenantOf = (name: string) => ({
    get tenant() {
      return counted(name)
    }
  })
  const image: Image = { ...emptyImage, tenantsById: tableOf(names.map((name) => [name, tenantOf(name)])) }
  expect(await get(dispatch(TenantsResource.handlers), "/tenants", image)).toEqual([...names].sort().map((name) => ({ name })))
  expect(await get(dispatch(TenantsResource.handlers), "/tenants", image, { ...administrator, tenant: "name-7" })).toEqual([
    { name: "name-7" }
  ])
  expect(mostInOneTurn()).toBeLessThan(names.length / 2)
})

it("looks for the holdings of one node in a turn", async () => {
  const { counted, mostInOneTurn } = countPerTurn()
  const nodeIds = [1, 2, 3, 4]
  const image: Image = {
    ...emptyImage,
    nodesById: tableOf(nodeIds.map((nodeId) => [String(nodeId), { nodeId, name: `node-${nodeId}`, roles: [], addresses: [] }])),
    groupsById: tableOf(nodeIds.map((nodeId) => [String(nodeId), { ...implicitGroup(nodeId), revision: 1 }])),
    topicsByName: tableOf([["default/orders", { tenant: "default", name: "orders", owners: nodeIds }]])
  }
  // The search for a node's virtual hosts is the only reader of the tenants' names.
  const tenantsById = Object.assign(tableOf([["default", {}]]), { keys: () => counted([].values()) })
  const status = Effect.succeed({ nodes: nodeIds.map((nodeId) => ({ nodeId })) })
  const responder = Effect.provideService(dispatch(ClusterResource.handlers), ClusterControl, { status } as never)
  expect(await get(responder, "/cluster", { ...image, tenantsById } as Image)).toMatchObject({
    nodes: nodeIds.map((nodeId) => ({ nodeId, holds: { partitions: [`orders/${nodeId - 1}`] } }))
  })
  expect(mostInOneTurn()).toBe(1)
})
