/**
 * Counts the outcome of each login, and audits those that fail.
 */
import { Meters } from "@effectmq/metrics/Meters"
import * as Effect from "effect/Effect"
import { Audit } from "../Audit.js"
import type { AuthenticationFailed, Credentials } from "../Authenticator.js"

export interface LoginCounts {
  accepted(): void
  failed(credentials: Credentials, user: string | undefined, error: AuthenticationFailed, detail?: string): void
}

export const loginCounts: Effect.Effect<LoginCounts, never, Audit | Meters> = Effect.gen(function* () {
  const audit = yield* Audit
  const meters = yield* Meters
  const counter = (result: string) => meters.counter("effectmq_authentications_total", "Login attempts, by result.", { result })
  const counters = {
    accepted: counter("accepted"),
    "bad-credentials": counter("bad-credentials"),
    "not-authorized": counter("not-authorized"),
    unavailable: counter("unavailable"),
    "bad-method": counter("bad-method")
  }
  return {
    accepted: () => {
      counters.accepted.value += 1
    },
    failed: ({ address, clientId, tenant }, user, { reason }, detail) => {
      counters[reason].value += 1
      const subject = { tenant, user, clientId, address }
      audit.record({ kind: "login-failed", subject, reason: detail === undefined ? reason : `${reason} (${detail})` })
    }
  }
})
