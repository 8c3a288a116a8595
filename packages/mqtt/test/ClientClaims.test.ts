/** Two groups compare their sessions of one client, which may connect while the answer is on its way. */
import type { BrokerNodes } from "@effectmq/messaging/cluster/BrokerNodes"
import { MemoryNodes } from "@effectmq/network/nodes/MemoryNodeTransport"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, it } from "vitest"
import * as ClientClaims from "../src/cluster/ClientClaims.js"
import type { SessionRegistry } from "../src/sessions/SessionRegistry.js"

const targets = [1, 2].map((nodeId) => ({ nodeId, address: `node-${nodeId}:1` }))

const startClaims = (
  links: MemoryNodes,
  time: ManualTime,
  groupId: number,
  registriesByTenant: Record<string, object>,
  view: Partial<BrokerNodes> = {},
  log: ClientClaims.ClientClaimsParts["log"] = () => {}
) =>
  Effect.gen(function* () {
    const registries = new Map(Object.entries(registriesByTenant as Record<string, SessionRegistry>))
    const nodes: BrokerNodes = {
      transport: Context.get(yield* Layer.build(links.layer(groupId)), NodeTransport),
      alive: () => targets,
      lost: () => [],
      keeperOf: () => targets[0],
      version: () => 0,
      changedAtVersion: () => 0,
      onChange: () => () => {},
      ...view
    }
    const registry = (tenant: string) => registries.get(tenant)
    return yield* ClientClaims.make({ nodes, time, registries: () => registries, registry, mayBeBehind: () => false, log })
  })

it.each([
  { reconnects: false, droppedIn: 1 },
  { reconnects: true, droppedIn: 2 }
])("keeps the session that was used last (the client reconnects meanwhile: $reconnects)", ({ droppedIn, reconnects }) =>
  Effect.gen(function* () {
    const links = new MemoryNodes()
    const time = new ManualTime()
    const seenAtMsByGroup = new Map([
      [1, 100],
      [2, 200]
    ])
    const dropped: Array<number> = []
    for (const groupId of [2, 1]) {
      const registry = {
        values: () =>
          (groupId === 1 ? [{ clientId: "device", createdAtMs: 1, connectedAtMs: seenAtMsByGroup.get(1) }] : []).values(),
        seenAtMs: () => {
          if (groupId === 2 && reconnects) seenAtMsByGroup.set(1, 300)
          return seenAtMsByGroup.get(groupId)
        },
        leave: () => dropped.push(groupId)
      }
      yield* startClaims(links, time, groupId, { default: registry })
    }
    const advanced = () => {
      time.advance(500)
      return dropped.length
    }
    yield* Effect.promise(() => expect.poll(advanced, { timeout: 20_000 }).toBeGreaterThan(0))
    expect(dropped[0]).toBe(droppedIn)
  }).pipe(Effect.scoped, Effect.runPromise)
)

it("pauses between the questions of a long comparison, and finishes it", () =>
  Effect.gen(function* () {
    const links = new MemoryNodes()
    const time = new ManualTime()
    const sessions = Array.from({ length: 1200 }, (_, at) => ({ clientId: `device-${at}`, createdAtMs: 1, connectedAtMs: 100 }))
    const askedAtMs: Array<number> = []
    for (const groupId of [2, 1]) {
      const registry = {
        values: () => (groupId === 1 ? sessions : []).values(),
        seenAtMs: () => {
          askedAtMs.push(time.nowMs())
          return 0
        }
      }
      yield* startClaims(links, time, groupId, { default: registry })
    }
    const advanced = () => {
      time.advance(500)
      return askedAtMs.length
    }
    yield* Effect.promise(() => expect.poll(advanced, { timeout: 20_000 }).toBe(sessions.length))
    expect(new Set(askedAtMs).size).toBe(3)
  }).pipe(Effect.scoped, Effect.runPromise))

it("repeats a long comparison once if it is asked for meanwhile, and leaves other tenants alone", () =>
  Effect.gen(function* () {
    const links = new MemoryNodes()
    const time = new ManualTime()
    const askedByTenant = { large: 0, small: 0 }
    const registriesOf = (groupId: number) => {
      const registryOf = (tenant: keyof typeof askedByTenant, length: number) => {
        const sessions = Array.from({ length }, (_, at) => ({ clientId: `device-${at}`, createdAtMs: 1, connectedAtMs: 100 }))
        const seenAtMs = () => {
          askedByTenant[tenant]++
          return 0
        }
        return { values: () => (groupId === 1 ? sessions : []).values(), seenAtMs }
      }
      return { large: registryOf("large", 2200), small: registryOf("small", 1) }
    }
    let alive = targets
    let changed = () => {}
    const onChange = (listener: () => void) => {
      changed = listener
      return () => {}
    }
    yield* startClaims(links, time, 2, registriesOf(2))
    yield* startClaims(links, time, 1, registriesOf(1), { alive: () => alive, onChange })
    const advanced = () => {
      time.advance(500)
      return askedByTenant.large
    }
    yield* Effect.promise(() => expect.poll(advanced).toBeGreaterThan(0))
    // The group is away and back between two questions.
    for (alive of [targets.slice(0, 1), targets]) changed()
    yield* Effect.promise(() => expect.poll(advanced).toBe(2 * 2200))
    expect(askedByTenant.small).toBe(2)
  }).pipe(Effect.scoped, Effect.runPromise))

it("logs one warning a minute about a silent group, with the number of its clients", () =>
  Effect.gen(function* () {
    const time = new ManualTime()
    const counts: Array<unknown> = []
    const { claim } = yield* startClaims(new MemoryNodes(), time, 2, {}, {}, (_level, _message, { count }) => counts.push(count))
    for (const clientCount of [20, 1]) {
      for (let at = 0; at < clientCount; at++) claim("default", `device-${at}`, false, () => {})
      time.advance(70_000)
    }
    expect(counts).toEqual([undefined, 20])
  }).pipe(Effect.scoped, Effect.runPromise))
