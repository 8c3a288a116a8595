/**
 * Takes over a definitions file of RabbitMQ: virtual hosts, users with their password hashes, permissions, exchanges, queues, bindings,
 * policies and limits. What cannot act here is listed with its reason, and does not stop the rest. Importing twice changes nothing.
 *
 * Users of RabbitMQ belong to all virtual hosts, ours to one tenant: a user is put into each that it has permissions on, an administrator
 * without any into the default one.
 */
import { tableFromJson } from "@effectmq/amqp/codec/JsonTable"
import { tenantOfHost } from "@effectmq/amqp/VirtualHostName"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { aclRulesOf } from "@effectmq/metadata/core/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { AmqpImportReport } from "@effectmq/schemas/admin/Amqp"
import { RabbitDefinitions } from "@effectmq/schemas/admin/RabbitDefinitions"
import type { AclAction } from "@effectmq/schemas/metadata/AclRule"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import { rabbitHash, verifyRabbitHash } from "@effectmq/security/core/RabbitHash"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { ServerSettings } from "../ServerSettings.js"
import { type AdminError, audited, body, ofMetadata, ok, tenant } from "./AdminRequest.js"
import { asked, hostOf } from "./AmqpHost.js"

/** Rules of imported permissions stand behind those that are there. */
const importedPosition = 1_000_000

/** A file with a hundred thousand queues. */
const definitionsBytesMax = 64 * 1024 * 1024

type Table = Readonly<Record<string, unknown>>

/** Of mirrored queues of 3.x: here every queue is as safe as its type says. */
const isMirroring = (key: string): boolean => key.startsWith("ha-")

const withoutMirroring = (definition: Table): Table =>
  Object.fromEntries(Object.entries(definition).filter(([key]) => !isMirroring(key)))

class Report {
  readonly imported: Record<string, number> = {}
  readonly skipped: Array<string> = []

  /** Counts what works, and lists what does not. */
  readonly try = <A, R>(kind: string, name: string, effect: Effect.Effect<A, AdminError, R>): Effect.Effect<void, never, R> =>
    Effect.match(effect, {
      onSuccess: () => {
        this.imported[kind] = (this.imported[kind] ?? 0) + 1
      },
      onFailure: (error) => {
        this.skipped.push(`${kind} ${name}: ${error.message}`)
      }
    })
}

type Unstamped<C> = C extends MetadataCommand ? Omit<C, "commandId" | "atMs"> : never

const submit = (command: Unstamped<MetadataCommand>) =>
  Effect.gen(function* () {
    const stamped = { ...command, ...(yield* stamp) } as MetadataCommand
    yield* Effect.mapError((yield* Controller).submit(stamped), ofMetadata)
  })

/** RabbitMQ lets `guest` with its first password in from its own machine only. Here it would be an administrator for everybody. */
const withoutGuest = (given: RabbitDefinitions, report: Report): RabbitDefinitions => {
  const guest = given.users.find(({ name }) => name === "guest")
  const hash = guest && rabbitHash(guest.password_hash, guest.hashing_algorithm)
  if (hash === undefined || verifyRabbitHash(Buffer.from("guest"), hash) !== true) return given
  report.skipped.push("users guest: everybody knows its password; add a user of your own")
  return {
    ...given,
    users: given.users.filter((user) => user !== guest),
    permissions: given.permissions.filter(({ user }) => user !== "guest")
  }
}

const importTenants = (given: RabbitDefinitions, report: Report, tenantOf: (vhost: string | undefined) => string) =>
  Effect.gen(function* () {
    const known = (yield* Metadata).image().tenantsById
    for (const { name } of given.vhosts) {
      const tenant = tenantOf(name)
      const command = { _tag: "CreateTenant", tenant, quota: {} } as const
      yield* report.try("vhosts", name, known.has(tenant) ? Effect.void : submit(command))
    }
    for (const { component, name, value, vhost } of given.parameters) {
      const limits = component === "vhost-limits" && typeof value === "object" && value !== null ? (value as Table) : undefined
      const connectionsMax = limits?.["max-connections"]
      if (typeof connectionsMax === "number" && connectionsMax >= 0) {
        const quota = { ...known.get(tenantOf(vhost))?.quota, connectionsMax }
        const command = { _tag: "ConfigureTenant", tenant: tenantOf(vhost), quota } as const
        yield* report.try("limits", vhost ?? name, submit(command))
      }
      for (const limit of Object.keys(limits ?? {})) {
        if (limit !== "max-connections") report.skipped.push(`limits ${vhost ?? name}: ${limit} has no counterpart here`)
      }
      if (limits === undefined) report.skipped.push(`parameters ${name}: ${component || "they"} has no counterpart here`)
    }
  })

const importUsers = (given: RabbitDefinitions, report: Report, tenantOf: (vhost: string | undefined) => string) =>
  Effect.gen(function* () {
    for (const user of given.users) {
      const tags = typeof user.tags === "string" ? user.tags.split(",") : user.tags
      const superuser = tags.some((tag) => tag.trim() === "administrator")
      const passwordHash = rabbitHash(user.password_hash, user.hashing_algorithm)
      if (user.password_hash !== "" && passwordHash === undefined) {
        report.skipped.push(`users ${user.name}: its password hash (${user.hashing_algorithm}) cannot be read`)
        continue
      }
      const tenants = new Set(
        given.permissions.filter(({ user: name }) => name === user.name).map(({ vhost }) => tenantOf(vhost))
      )
      if (tenants.size === 0 && superuser) tenants.add(tenantOf("/"))
      if (tenants.size === 0) report.skipped.push(`users ${user.name}: it has permissions on no virtual host`)
      for (const tenant of tenants) {
        const command = {
          _tag: "PutUser",
          tenant,
          name: user.name,
          superuser,
          ...(passwordHash === undefined ? {} : { passwordHash })
        } as const
        yield* report.try("users", user.name, submit(command))
      }
    }
    for (const permission of given.permissions) yield* importPermission(permission, report, tenantOf(permission.vhost))
    for (const { exchange, user } of given.topic_permissions) {
      report.skipped.push(`topic_permissions ${user} on ${exchange}: make ACL rules for topics instead`)
    }
  })

/**
 * Three patterns are three rules, and a last one that denies all other names: in RabbitMQ nobody may do what no pattern finds. A pattern that
 * finds nothing needs no rule.
 */
const importPermission = (permission: RabbitDefinitions["permissions"][number], report: Report, tenant: string) =>
  Effect.gen(function* () {
    const { user } = permission
    const put = (
      id: string,
      rule: { readonly effect: "allow" | "deny"; readonly action: AclAction; readonly filter: string; readonly names?: string }
    ) => {
      const position = rule.effect === "allow" ? importedPosition : importedPosition + 1
      return report.try(
        "permissions",
        `${user}: ${id}`,
        submit({ _tag: "PutAcl", tenant, position, who: { user }, id: `amqp-${user}-${id}`, ...rule })
      )
    }
    const known = aclRulesOf((yield* Metadata).image(), tenant)
    /** Removes what an earlier import allowed. */
    const revoke = (id: string) => {
      const rule = known.find((one) => one.id === `amqp-${user}-${id}`)
      if (rule === undefined) return Effect.void
      return report.try("permissions", `${user}: ${id}`, submit({ _tag: "DeleteAcl", tenant, id: rule.id }))
    }
    const patterns: ReadonlyArray<readonly [AclAction, string]> = [
      ["configure", permission.configure],
      ["publish", permission.write],
      ["subscribe", permission.read]
    ]
    for (const [action, names] of patterns) {
      const isNone = names === "" || names === "^$"
      yield* isNone ? revoke(action) : put(action, { effect: "allow", action, filter: "#", names: withDefaultExchange(names) })
      // Who may use amq.topic may use the topics that it shares with MQTT.
      if (!isNone && action !== "configure" && finds(names, "amq.topic")) {
        yield* put(`${action}-topics`, { effect: "allow", action, filter: "+/#" })
      } else yield* revoke(`${action}-topics`)
    }
    yield* put("others", { effect: "deny", action: "all", filter: "#", names: "" })
  })

/** RabbitMQ's permissions call the default exchange `amq.default`; our rules see its empty name. */
const withDefaultExchange = (names: string): string => (finds(names, "amq.default") && !finds(names, "") ? `${names}|^$` : names)

const finds = (names: string, name: string): boolean => {
  try {
    return new RegExp(names).test(name)
  } catch {
    return false
  }
}

/** `isOperator`: of who runs the broker. */
const importPolicies = (
  policies: RabbitDefinitions["policies"],
  isOperator: boolean,
  report: Report,
  hostNamed: (vhost: string | undefined) => ReturnType<typeof hostOf>
) =>
  Effect.gen(function* () {
    const kind = isOperator ? "operator_policies" : "policies"
    for (const policy of policies) {
      const { name, pattern, priority } = policy
      const definition = withoutMirroring(policy.definition)
      if (Object.keys(policy.definition).some(isMirroring))
        report.skipped.push(`${kind} ${name}: mirroring (ha-*) has no counterpart here`)
      if (Object.keys(definition).length === 0) continue
      const appliesTo = (policy["apply-to"] || "all") as "all"
      const host = yield* hostNamed(policy.vhost)
      const put = { name, pattern, priority, appliesTo, definition: tableFromJson(definition), isOperator }
      yield* report.try(
        kind,
        name,
        asked((done) => host.putPolicy(put, done))
      )
    }
  })

const importHost = (given: RabbitDefinitions, report: Report, tenantOf: (vhost: string | undefined) => string) =>
  Effect.gen(function* () {
    const hostOfTenant = yield* Effect.cachedFunction(hostOf)
    const hostNamed = (vhost: string | undefined) => hostOfTenant(tenantOf(vhost))
    yield* importPolicies(given.operator_policies, true, report, hostNamed)
    yield* importPolicies(given.policies, false, report, hostNamed)
    for (const exchange of given.exchanges) {
      const { auto_delete: autoDelete, durable, internal, name, type } = exchange
      if (name === "" || name.startsWith("amq.")) continue
      const host = yield* hostNamed(exchange.vhost)
      const declaration = { name, type, durable, autoDelete, internal, arguments: tableFromJson(exchange.arguments) }
      yield* report.try(
        "exchanges",
        name,
        asked((done) => host.declareExchange(declaration, done))
      )
    }
    for (const queue of given.queues) {
      const { auto_delete: autoDelete, durable, name } = queue
      const host = yield* hostNamed(queue.vhost)
      const definition = { name, durable, autoDelete, arguments: tableFromJson(queue.arguments) }
      yield* report.try(
        "queues",
        name,
        asked((done) => host.declareQueue(definition, undefined, report, (error) => done(error)))
      )
    }
    for (const binding of given.bindings) {
      const { destination, destination_type: destinationKind, routing_key: routingKey, source } = binding
      const host = yield* hostNamed(binding.vhost)
      const put = { source, destination, destinationKind, routingKey, arguments: tableFromJson(binding.arguments) }
      const bound = asked((done) => {
        if (destinationKind === "exchange") host.exchangeNamed(destination)
        else host.queueNamed(destination, report)
        host.bind(put, done)
      })
      // Every queue is bound to the default exchange.
      if (source !== "") yield* report.try("bindings", `${source} to ${destination}`, bound)
    }
  })

export const importDefinitions = Effect.gen(function* () {
  const into = yield* tenant
  const file = yield* body(RabbitDefinitions, { bytesMax: definitionsBytesMax, ignoresOthers: true })
  const defaultTenant = (yield* ServerSettings).live.current["amqp.tenant"]
  const report = new Report()
  const given = withoutGuest(file, report)
  const tenantOf = (vhost: string | undefined) => (vhost === undefined ? into : tenantOfHost(vhost, defaultTenant))
  yield* importTenants(given, report, tenantOf)
  yield* importUsers(given, report, tenantOf)
  yield* importHost(given, report, tenantOf)
  for (const { name } of given.global_parameters) report.skipped.push(`${name}: global parameters have no counterpart here`)
  yield* audited(into, "amqp-definitions-import", String(Object.values(report.imported).reduce((sum, count) => sum + count, 0)))
  return ok(Schema.encodeSync(AmqpImportReport)({ imported: report.imported, skipped: report.skipped }))
})
