/** Who may stay, and who is told that rights have changed. */
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as AclAuthorizer from "../src/AclAuthorizer.js"
import type { AuditEvent } from "../src/Audit.js"
import * as AuditLog from "../src/AuditLog.js"
import { Authenticator, type Principal } from "../src/Authenticator.js"
import { Authorizer } from "../src/Authorizer.js"
import { Bans, layer as bansLayer } from "../src/Bans.js"
import * as PasswordHash from "../src/PasswordHash.js"
import type { RightsChange } from "../src/core/RightsChange.js"
import { type Rights, rightsOf } from "../src/login/Rights.js"
import * as Tenancy from "../src/Tenancy.js"
import * as UsersAuthenticator from "../src/UsersAuthenticator.js"
import { rule, TestMetadata } from "./support/TestMetadata.js"

interface World {
  readonly metadata: TestMetadata
  readonly rights: Rights
  readonly changes: Array<RightsChange>
  readonly login: (user: string | undefined) => Effect.Effect<Principal, unknown>
  readonly lossOf: (principal: Principal, address?: string) => string | undefined
}

const hashing = PasswordHash.make({ costLog2: 4 })

const inWorld = (test: (world: World) => Effect.Effect<unknown, unknown>) => {
  const metadata = new TestMetadata()
  metadata.setDefault("allow")
  const audit: Array<AuditEvent> = []
  const parts = Layer.mergeAll(
    UsersAuthenticator.layer(),
    AclAuthorizer.layer({ defaultEffect: "allow" }),
    bansLayer(),
    Tenancy.layer()
  ).pipe(
    Layer.provide([metadata.layer, AuditLog.layerMemory(audit), Layer.succeed(PasswordHash.PasswordHash, hashing)]),
    Layer.provide(PrometheusMeters.layerMemory)
  )
  return Effect.gen(function* () {
    const authenticator = yield* Authenticator
    const rights = rightsOf({
      authenticator,
      authorizer: yield* Authorizer,
      bans: yield* Bans,
      tenancy: yield* Tenancy.Tenancy
    })
    const changes: Array<RightsChange> = []
    rights.onChange((change) => changes.push(change))
    const login = (username: string | undefined) =>
      authenticator.authenticate({
        tenant: "default",
        clientId: "c",
        username,
        password: username === undefined ? undefined : Buffer.from("right"),
        certificateCommonName: undefined,
        address: "10.1.1.1"
      })
    const lossOf = (principal: Principal, address = "10.1.1.1") => rights.lossOf({ principal, clientId: "c", address }, 0)?.reason
    yield* test({ metadata, rights, changes, login, lossOf })
  }).pipe(Effect.provide(parts))
}

const password = (word: string, costLog2 = 4) =>
  Effect.map(PasswordHash.make({ costLog2 }).hash(Buffer.from(word)), (passwordHash) => ({ passwordHash }))

describe("a client that was let in", () => {
  it.live("may stay until its user is gone or has another password", () =>
    inWorld(({ metadata, changes, login, lossOf }) =>
      Effect.gen(function* () {
        const nobody = yield* login(undefined)
        expect(lossOf(nobody)).toBeUndefined()
        metadata.putUser("anna", yield* password("right"))
        metadata.putUser("bob", yield* password("right"))
        expect(changes.splice(0)).toEqual([{ tenant: undefined }])
        expect(lossOf(nobody)).toBe("login-ended")
        const anna = yield* login("anna")
        const bob = yield* login("bob")
        expect([lossOf(anna), lossOf(bob)]).toEqual([undefined, undefined])
        metadata.putUser("anna", yield* password("right"))
        metadata.deleteUser("bob")
        expect(changes.splice(0)).toEqual([
          { tenant: "default", user: "anna" },
          { tenant: "default", user: "bob" }
        ])
        expect([lossOf(anna), lossOf(bob)]).toEqual(["login-ended", "login-ended"])
        expect(lossOf(yield* login("anna"))).toBeUndefined()
      })
    )
  )

  it.live("may stay until it is banned, or its tenant is gone", () =>
    inWorld(({ metadata, changes, login, lossOf }) =>
      Effect.gen(function* () {
        metadata.putUser("anna", yield* password("right"))
        changes.length = 0
        const anna = yield* login("anna")
        metadata.putBan({ kind: "user", value: "anna", untilMs: 10 })
        expect(lossOf(anna)).toBe("banned")
        metadata.deleteBan("user", "anna")
        metadata.putBan({ kind: "address", value: "10.0.0.0/8" })
        metadata.putBan({ kind: "clientId", value: "d" })
        expect([lossOf(anna), lossOf(anna, "192.0.2.1")]).toEqual(["banned", undefined])
        metadata.change((image) => ({ tenantsById: image.tenantsById.delete("default") }))
        expect(lossOf(anna, "192.0.2.1")).toBe("tenant-deleted")
        expect(changes).toEqual([
          { tenant: "default", user: "anna" },
          { tenant: "default" },
          { tenant: "default", clientId: "d" },
          { tenant: "default" }
        ])
      })
    )
  )

  it.live("is named by a change of rules where they name it", () =>
    inWorld(({ metadata, changes }) =>
      Effect.sync(() => {
        const forAnna = rule("deny", "all", "a/#", { who: { user: "anna" } })
        metadata.setRules([forAnna])
        metadata.setRules([forAnna, rule("deny", "all", "a/#", { who: { clientId: "c" } })])
        metadata.setRules([forAnna])
        metadata.setRules([forAnna, rule("deny", "all", "a/#")])
        metadata.setDefault("deny")
        expect(changes).toEqual([
          { tenant: "default", user: "anna" },
          { tenant: "default", clientId: "c" },
          { tenant: "default", clientId: "c" },
          { tenant: "default" },
          { tenant: "default" }
        ])
      })
    )
  )
})
