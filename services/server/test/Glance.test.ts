/** What the first page of the dashboard asks: who is connected, where messages wait, what was changed. */
import type { ConnectedClient } from "@effectmq/network/clients/ConnectedClient"
import * as RecentChanges from "@effectmq/security/RecentChanges"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { kafkaAdmin } from "@effectmq/kafka/admin/kafkaAdmin"
import { api, auditEvents, layer } from "./adminHarness.js"

const ended: Array<string> = []

const client = (id: number, clientId: string): ConnectedClient => ({
  id,
  clientId,
  user: undefined,
  address: "10.0.0.1",
  sinceMs: 1000,
  end: () => void ended.push(clientId)
})

const kafka = kafkaAdmin({
  groups: () => Effect.die(new Error("nobody asks for groups here")),
  topics: () => Effect.die(new Error("nobody asks for topics here")),
  clients: (tenant) => (tenant === "default" ? [client(1, "billing"), client(2, "reports")] : [])
})

describe("connections", () => {
  it.effect("are found by a part of the client's name, and ended", () =>
    Effect.gen(function* () {
      const all = (yield* api("/connections")).body
      expect(all).toMatchObject({ more: false, connections: [{ protocol: "kafka", clientId: "billing", user: null }, {}] })
      const found = (yield* api("/connections?contains=ILL&protocol=kafka")).body.connections
      expect(found).toEqual([all.connections[0]])
      expect((yield* api("/connections?protocol=amqp")).body.connections).toEqual([])
      expect((yield* api("/connections?limit=1")).body).toMatchObject({ more: true, connections: [{}] })
      expect((yield* api(`/connections/${found[0].id}`, { method: "DELETE" })).status).toBe(204)
      expect(ended).toEqual(["billing"])
      expect(auditEvents.at(-1)).toMatchObject({ change: "connection-end", target: "billing" })
      expect((yield* api("/connections/kafka-1-9", { method: "DELETE" })).status).toBe(404)
      expect((yield* api("/connections?tenant=none")).status).toBe(404)
    }).pipe(Effect.provide(layer({}, { kafka })))
  )
})

describe("what waits", () => {
  it.effect("is told with the most first, as much as is asked for", () =>
    Effect.gen(function* () {
      expect((yield* api("/backlog")).body).toEqual([
        { kind: "session", name: "here", messages: 2 },
        { kind: "session", name: "away", messages: 2 }
      ])
      expect((yield* api("/backlog?limit=1")).body).toHaveLength(1)
      expect((yield* api("/backlog?limit=0")).status).toBe(400)
    }).pipe(Effect.provide(layer()))
  )
})

describe("changes", () => {
  it.effect("are told with who made them, the newest first", () =>
    Effect.gen(function* () {
      const changes = yield* RecentChanges.RecentChanges
      const made = { tenant: "default", by: "admin API", change: "user-put" }
      for (const target of ["anna", "bob", "bob"]) changes.note({ ...made, target })
      expect((yield* api("/changes")).body).toMatchObject([
        { ...made, target: "bob", count: 2 },
        { ...made, target: "anna", count: 1 }
      ])
      expect((yield* api("/changes?limit=1")).body).toHaveLength(1)
    }).pipe(Effect.provide(layer()))
  )
})
