/** Roles and validities, as the permissions of a connected client follow them. */
import { Metadata } from "@effectmq/metadata/Metadata"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { amqpLabels } from "@effectmq/schemas/metadata/AmqpLabels"
import { PasswordPolicy, passwordPolicies } from "@effectmq/schemas/metadata/PasswordPolicy"
import { roleGrants, roles } from "@effectmq/schemas/metadata/Role"
import type { Validity } from "@effectmq/schemas/metadata/Validity"
import { validityProblem } from "@effectmq/schemas/metadata/WeeklyHours"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schema from "effect/Schema"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import * as AclAuthorizer from "../src/AclAuthorizer.js"
import * as AuditLog from "../src/AuditLog.js"
import { Authorizer, type Permissions } from "../src/Authorizer.js"
import { ValidityClock } from "../src/acl/core/ValidityClock.js"
import type { RightsChange } from "../src/core/RightsChange.js"
import { mayHaveAdminRole } from "../src/acl/Roles.js"
import { rule, TestMetadata } from "./support/TestMetadata.js"

describe("weekly hours", () => {
  const holds = (validity: Validity, time: string) => new ValidityClock(Date.parse(time)).holds(validity)

  it.each([
    ["2027-03-26T06:59Z", false],
    ["2027-03-26T07:00Z", true],
    ["2027-03-26T17:00Z", false],
    ["2027-03-27T12:00Z", false],
    // Summer time has begun.
    ["2027-03-29T06:00Z", true],
    ["2027-03-29T16:00Z", false]
  ])("are local time: %s is %s", (time, expected) => {
    expect(holds({ hours: "Mon-Fri 08:00-18:00", timeZone: "Europe/Berlin" }, time)).toBe(expected)
  })

  it("go past midnight and past the end of the week", () => {
    const times = ["2027-01-01T21:59Z", "2027-01-02T01:00Z", "2027-01-04T01:59Z", "2027-01-04T02:00Z", "2027-01-06T23:59Z"]
    expect(times.map((time) => holds({ hours: "fri-sun 22:00-2:00, Wed 00:00-24:00" }, time))).toEqual([
      false,
      true,
      true,
      false,
      true
    ])
  })

  it.each(["", "Mon", "Mon 8-9", "Xyz 08:00-09:00", "Mon 08:60-09:00", "Mon 24:00-01:00", "Mon 08:00-09:00,"])(
    "are not %j",
    (hours) => {
      expect(validityProblem({ hours })?.[0]).toBe("hours")
    }
  )
})

describe("permissions", () => {
  const startMs = Date.parse("2027-01-04T07:59:00Z")
  beforeEach(() => void vi.useFakeTimers({ now: startMs, toFake: ["Date", "setInterval", "clearInterval"] }))
  afterEach(() => void vi.useRealTimers())

  interface World {
    readonly metadata: TestMetadata
    readonly ann: Permissions
    readonly told: Array<RightsChange>
    define(kind: string, name: string, value: unknown): void
  }

  const inWorld = (test: (world: World) => void) => {
    const metadata = new TestMetadata()
    const define: World["define"] = (kind, name, value) =>
      metadata.change(({ definitions, version }) => ({
        definitions: definitions.put({ tenant: "default", kind, name, revision: version, value: JSON.stringify(value) })
      }))
    const parts = Layer.mergeAll(metadata.layer, AuditLog.layerNone, PrometheusMeters.layer())
    const run = Effect.map(Authorizer, (authorizer) => {
      const told: Array<RightsChange> = []
      authorizer.onChange?.((change) => told.push(change))
      const principal = {
        tenant: "default",
        user: "ann",
        superuser: false,
        external: { provider: "ldap", groups: ["staff"], roles: [] }
      }
      test({ metadata, define, told, ann: authorizer.permissions({ principal, clientId: "c", address: "127.0.0.1" }) })
    })
    return Effect.runPromise(Effect.provide(run, Layer.provide(AclAuthorizer.layer({ defaultEffect: "deny" }), parts)))
  }

  it("follow the start and the end of a rule within a second, and cost no timer without one", () =>
    inWorld(({ ann, metadata, told }) => {
      expect(vi.getTimerCount()).toBe(0)
      metadata.setRules([
        { ...rule("allow", "all", "a", { who: { user: "ann" } }), validity: { fromMs: startMs + 1000, untilMs: startMs + 5000 } }
      ])
      told.length = 0
      const seen = [0, 1000, 3900, 200].map((ms) => {
        vi.advanceTimersByTime(ms)
        return [ann.publish("a", false), told.length]
      })
      expect(seen).toEqual([
        [false, 0],
        [true, 1],
        [true, 1],
        [false, 2]
      ])
      expect(told[0]).toEqual({ tenant: "default", user: "ann" })
      metadata.setRules([])
      expect(vi.getTimerCount()).toBe(0)
    }))

  it("include a management tag, so that only an administrator may set the password of such a name", () =>
    inWorld(({ define, metadata }) => {
      define(amqpLabels.kind, "user/dev", { description: "", tags: ["policymaker"] })
      const image = Effect.runSync(Effect.provide(Metadata, metadata.layer)).image()
      expect(["dev", "other"].map((user) => mayHaveAdminRole(image, "default", user))).toEqual([true, false])
    }))

  it("follow a group's grant, the hours of its role, and jumps of the clock", () =>
    inWorld(({ ann, define, metadata, told }) => {
      metadata.setRules([
        rule("deny", "all", "a/x", { who: { role: "day", user: "bob" } }),
        rule("allow", "all", "a/#", { who: { role: "day" } })
      ])
      define("role", "day", { validity: { hours: "Mon 08:00-09:00" } })
      const at = (time: string) => {
        vi.setSystemTime(Date.parse(`2027-01-04T${time}Z`))
        vi.advanceTimersByTime(100)
        return ann.publish("a/x", false)
      }
      expect(at("08:00")).toBe(false)
      define("role-grants", "group/staff", [{ role: "day" }])
      told.length = 0
      expect(["08:01", "09:00", "08:30", "07:00"].map(at)).toEqual([true, false, true, false])
      expect(told).toHaveLength(3)
    }))
})

it("definitions are stored as they were", () => {
  const validity = { fromMs: 1, untilMs: 2, hours: "Mon 08:00-09:00", timeZone: "UTC" }
  const stored = {
    role: { adminRole: "viewer", validity },
    grants: [{ role: "r", validity }],
    policy: { hashCost: 8, keepImportedHashes: true }
  }
  expect([roles.kind, roleGrants.kind, passwordPolicies.kind]).toEqual(["role", "role-grants", "password-policy"])
  expect(
    Schema.decodeUnknownSync(Schema.Struct({ role: roles.schema, grants: roleGrants.schema, policy: PasswordPolicy }))(stored)
  ).toEqual(stored)
})
