/** Changes that an audit records are remembered, in bounded memory. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Audit, type AuditEvent } from "../src/Audit.js"
import * as AuditLog from "../src/AuditLog.js"
import * as RecentChanges from "../src/RecentChanges.js"

const recorded: Array<AuditEvent> = []

const layer = RecentChanges.layerAudit.pipe(
  Layer.provide(AuditLog.layerMemory(recorded)),
  Layer.provideMerge(RecentChanges.layer)
)

const subject = { tenant: "default", user: undefined, clientId: "a", address: "10.0.0.1" }

describe("recent changes", () => {
  it.effect("are those of people and the bans of the broker; the audit has the rest too", () =>
    Effect.gen(function* () {
      const audit = yield* Audit
      const changes = yield* RecentChanges.RecentChanges
      audit.record({ kind: "admin-change", tenant: "", by: "anna", change: "config-set", target: "log.level", detail: '"warn"' })
      audit.record({ kind: "login-failed", subject, reason: "wrong password" })
      audit.record({ kind: "ban-made", tenant: "default", ban: "clientId a", reason: "flapping", untilMs: undefined })
      expect(changes.all()).toMatchObject([
        { by: "the broker", change: "ban-put", target: "clientId a" },
        { by: "anna", change: "config-set", target: "log.level", detail: '"warn"', count: 1 }
      ])
      expect(recorded).toHaveLength(3)
      for (let user = 0; user < 2000; user++) {
        audit.record({ kind: "admin-change", tenant: "default", by: "anna", change: "user-put", target: `user-${user}` })
      }
      expect(changes.all()).toHaveLength(1000)
      expect(changes.all()[0]).toMatchObject({ target: "user-1999" })
    }).pipe(Effect.provide(layer))
  )
})
