/** When MQTT gives up the space of a tenant that has no sessions. */
import type { MessagingService } from "@effectmq/messaging/Messaging"
import { Arrivals } from "@effectmq/messaging/log/Arrivals"
import { AccessEvents } from "@effectmq/messaging/pipeline/AccessEvents"
import type { SpaceHolder } from "@effectmq/messaging/space/SpaceHolder"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import type { SessionStoreService } from "../src/SessionStore.js"
import { TenantTable } from "../src/shardGroups/TenantTable.js"
import { MqttWorld } from "./support/MqttWorld.js"

it("a tenant without sessions is idle, so that its space can be retired", async () => {
  const { options, tenant, time } = await MqttWorld.make()
  const { space, store } = tenant
  const holders: Array<SpaceHolder | undefined> = []
  const borrow = (_: string, holder?: SpaceHolder) => {
    holders.push(holder)
    return Effect.succeed(space)
  }
  const messaging: MessagingService = {
    space: () => Effect.succeed(space),
    borrow,
    spaces: () => [space],
    arrivals: new Arrivals(time),
    accessEvents: new AccessEvents(),
    recordRules: () => space.recordRules
  }
  const sessions: SessionStoreService = {
    open: () => Effect.succeed({ store, sessionsByClientId: new Map(), willsByOrigin: new Map() }),
    tenants: Effect.succeed([]),
    remove: () => Effect.void
  }
  const clocks = { nowMs: () => time.nowMs(), uptimeMs: () => time.uptimeMs() }
  await Effect.runPromise(Effect.flatMap(TenantTable.make(messaging, sessions, options, clocks), (table) => table.open("shop")))
  expect(holders[0]?.isIdle("shop")).toBe(true)
})
