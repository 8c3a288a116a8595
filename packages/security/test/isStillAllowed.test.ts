import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { listedInToken } from "../src/acl/Roles.js"
import * as AclAuthorizer from "../src/AclAuthorizer.js"
import * as AuditLog from "../src/AuditLog.js"
import { Authorizer, deniesTopic } from "../src/Authorizer.js"
import { type AbsentUser, isStillAllowed } from "../src/login/isStillAllowed.js"
import * as HttpProvider from "../src/providers/http/HttpProvider.js"
import { decidedByService } from "../src/providers/http/ServiceFormat.js"
import * as TokenAuthorizer from "../src/providers/token/TokenAuthorizer.js"
import { rule, TestMetadata } from "./support/TestMetadata.js"

const ann: AbsentUser = { tenant: "default", user: "ann", clientId: "c" }
const topic = "users/ann.lee"

const mayRead = (user: AbsentUser, isUnjudged = false) =>
  Effect.map(Authorizer, (authorizer) =>
    isStillAllowed(authorizer, user, {
      isAllowed: (permissions) => permissions.subscribe(topic),
      isDenied: (permissions) => deniesTopic(permissions, "subscribe", topic),
      isUnjudged
    })
  )

const acl = (metadata: TestMetadata, defaultEffect: "allow" | "deny") =>
  AclAuthorizer.layer({ defaultEffect }).pipe(
    Layer.provideMerge([metadata.layer, AuditLog.layerMemory([]), PrometheusMeters.layerMemory])
  )

it.effect("another user takes over from a deleted one, unless that one was locked out", () => {
  const metadata = new TestMetadata()
  return Effect.gen(function* () {
    const ofBob = rule("allow", "all", "users/#", { who: { user: "bob" } })
    metadata.putUser("bob")
    metadata.setRules([ofBob])
    expect(yield* mayRead(ann)).toBe(true)
    metadata.setRules([ofBob, rule("deny", "all", "#", { who: { user: "ann" } })])
    expect(yield* mayRead(ann)).toBe(false)
  }).pipe(Effect.provide(acl(metadata, "deny")))
})

// The service is never called about an absent user.
const url = "http://127.0.0.1:1"
const service = HttpProvider.layerAuthorizer({ format: "emqx", userUrl: url, topicUrl: url })

it.effect.each([
  ["its token", TokenAuthorizer.layer, { provider: "token", groups: [], roles: [listedInToken] }],
  ["the service that knows it", service, { provider: "http", groups: [], roles: [decidedByService] }],
  ["a service that judges all users", service, undefined]
] as const)("a user that %s limits needs a rule for a topic that was never judged", ([_, limiter, external]) => {
  const metadata = new TestMetadata()
  const user = { ...ann, external }
  return Effect.gen(function* () {
    metadata.putUser("ann")
    expect([yield* mayRead(user), yield* mayRead(user, true)]).toEqual([true, false])
    metadata.setRules([rule("allow", "subscribe", "users/+")])
    expect(yield* mayRead(user, true)).toBe(true)
  }).pipe(Effect.provide(Layer.provide(limiter, acl(metadata, "allow"))))
})
