/** The deletion of large tenants and roles. */
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { Table } from "@effectmq/metadata/core/image/Table"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { AmqpDefinition } from "@effectmq/schemas/metadata/AmqpDefinition"
import { roleGrants, roles } from "@effectmq/schemas/metadata/Role"
import * as AuditLog from "@effectmq/security/AuditLog"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { AdminCaller } from "../src/AdminCaller.js"
import { deleteUnusedTenant } from "../src/access/deleteUnusedTenant.js"
import { granteesOfRole } from "../src/access/granteesOfRole.js"
import * as RolesResource from "../src/access/RolesResource.js"
import { dispatch } from "../src/http/dispatch.js"

const run = <E>(test: Effect.Effect<void, E, Metadata | Controller>) =>
  Effect.runPromise(Effect.provide(test, MetadataStore.layerMemory()))

const grant = (user: string, ...names: Array<string>) =>
  Definitions.put(
    roleGrants,
    `user/${user}`,
    names.map((role) => ({ role }))
  )

const request = (method: string, path: string) =>
  dispatch(RolesResource.handlers).pipe(
    Effect.provideService(
      HttpServerRequest.HttpServerRequest,
      HttpServerRequest.fromWeb(new Request(`http://admin${path}`, { method }))
    ),
    Effect.provideService(AdminCaller, {} as never),
    Effect.provide(AuditLog.layerNone),
    Effect.flatMap((response) => Effect.promise(() => HttpServerResponse.toWeb(response).text()))
  )

it("a tenant's AMQP objects go in one command, and stay if the tenant is in use", () =>
  run(
    Effect.gen(function* () {
      const [metadata, controller, tenant] = [yield* Metadata, yield* Controller, "acme"]
      const change = (put: Array<AmqpDefinition>, deleted: Array<string> = []) =>
        Effect.flatMap(stamp, (stamped) => controller.submit({ _tag: "ChangeAmqp", ...stamped, tenant, put, deleted }))
      const common = { autoDelete: false, arguments: "" }
      yield* controller.submit({ _tag: "CreateTenant", ...(yield* stamp), tenant, quota: {} })
      yield* change(
        Array.from({ length: 2500 }, (_, at) => ({
          kind: "exchange",
          name: `x${at}`,
          type: "direct",
          internal: false,
          ...common
        }))
      )
      yield* change([{ kind: "queue", name: "q", ...common }])
      expect(yield* Effect.flip(deleteUnusedTenant(tenant))).toMatchObject({ reason: "it has queues" })
      yield* change([], ["queue/q"])
      const removed: Array<number> = []
      metadata.onChange(({ amqp }) => removed.push(amqp.removed.size))
      yield* deleteUnusedTenant(tenant)
      expect(removed.filter((count) => count > 0)).toEqual([2500])
      expect(metadata.image().tenantsById.has(tenant)).toBe(false)
    })
  ))

it("the deletion of a role walks the grants once, and revokes only that role", () =>
  run(
    Effect.gen(function* () {
      const grants = Array.from({ length: 700 }, (_, at) => grant(`u${at}`, "old", "kept"))
      yield* Definitions.change("default", [Definitions.put(roles, "old", {}), Definitions.put(roles, "kept", {}), ...grants])
      expect(JSON.parse(yield* request("GET", "/roles/old")).grants).toHaveLength(700)
      const walks = [vi.spyOn(Table.prototype, "values"), vi.spyOn(Table.prototype, "inOrder")]
      onTestFinished(() => {
        for (const walk of walks) walk.mockRestore()
      })
      yield* request("DELETE", "/roles/old")
      expect(walks.flatMap(({ mock }) => mock.contexts as Array<Table<unknown>>).filter(({ size }) => size === 700)).toHaveLength(
        1
      )
      expect(JSON.parse(yield* request("GET", "/roles"))).toMatchObject([{ name: "kept", grantCount: 700 }])
      expect(Definitions.list((yield* Metadata).image(), roleGrants).every(({ value }) => value.length === 1)).toBe(true)
    })
  ))

it("a role whose deletion fails after its first command is gone for all its holders", () =>
  run(
    Effect.gen(function* () {
      const controller = yield* Controller
      const grants = Array.from({ length: 700 }, (_, at) => grant(`u${at}`, "old"))
      yield* Definitions.change("default", [Definitions.put(roles, "old", {}), ...grants])
      let count = 0
      const failing = Effect.provideService(request("DELETE", "/roles/old"), Controller, {
        leadership: () => undefined,
        submit: (command) => (count++ === 0 ? controller.submit(command) : Effect.die("the leader is lost"))
      })
      expect((yield* Effect.exit(failing))._tag).toBe("Failure")
      expect(JSON.parse(yield* request("GET", "/roles"))).toEqual([])
    })
  ))

it("a new role inherits no grant that outlived an earlier role, and a changed role keeps its grants", () =>
  run(
    Effect.gen(function* () {
      const stale = Array.from({ length: 250 }, (_, at) => grant(`u${at}`, "again", "kept"))
      yield* Definitions.change("default", [Definitions.put(roles, "kept", {}), grant("ann", "again"), ...stale])
      const metadata = yield* Metadata
      const inherited: Array<string> = []
      metadata.onChange(({ after }) => {
        if (Definitions.get(after, roles, "default", "again") === undefined) return
        for (const { name, value } of Definitions.list(after, roleGrants))
          if (value.some(({ role }) => role === "again")) inherited.push(name)
      })
      expect(JSON.parse(yield* request("PUT", "/roles/again"))).toMatchObject({ name: "again", grantCount: 0 })
      expect(inherited).toEqual([])
      expect(JSON.parse(yield* request("PUT", "/roles/kept"))).toMatchObject({ name: "kept", grantCount: 250 })
    })
  ))

it("the grantees of a role include those that get it after the walk", () =>
  run(
    Effect.scoped(
      Effect.gen(function* () {
        yield* Definitions.change("default", [grant("ann", "r"), grant("bob", "other")])
        const grantees = yield* granteesOfRole("default", "r")
        yield* Definitions.change("default", [grant("abe", "r"), grant("cy", "other")])
        expect([...grantees]).toEqual(["user/ann", "user/abe"])
      })
    )
  ))
