/**
 * Policies, exchanges, queues and bindings, in the order in which they need each other.
 */
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { slicesOf, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { limits } from "@effectmq/metadata/core/limits"
import { patternSizeProblem } from "@effectmq/security/patterns/Pattern"
import type { Binding } from "../../exchanges/Binding.js"
import { tableFromJson } from "../../codec/JsonTable.js"
import { isIgnoredPolicyKey } from "../../topology/Policies.js"
import type { VirtualHost } from "../../hosts/VirtualHost.js"
import { AmqpPolicyTarget } from "@effectmq/schemas/admin/Amqp"
import { type RabbitDefinitions, RabbitPolicy } from "@effectmq/schemas/admin/RabbitDefinitions"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { type AdminError, badRequest, knownTenant } from "@effectmq/admin/http/AdminRequest"
import { makeExchangeNameCheck, makeQueueNameCheck } from "./transientNames.js"
import { bind, bindAll, declareExchange, declareQueue, policyProblem } from "../AmqpDeclarations.js"
import { asked, hostOf } from "../AmqpHost.js"
import { expressionOf } from "./permissionRules.js"
import { nameIn, type Report, type TenantOf } from "./Report.js"

type Policy = typeof RabbitPolicy.Type

/** RabbitMQ exports them among its parameters. */
const operatorPoliciesOf = (given: RabbitDefinitions, report: Report): ReadonlyArray<Policy> => [
  ...given.operator_policies,
  ...given.parameters.flatMap(({ component, name, value, vhost }) => {
    if (component !== "operator_policy") return []
    const policy = Schema.decodeUnknownOption(RabbitPolicy)({ ...(value as object), name, vhost })
    if (Option.isNone(policy)) report.list("operator_policies", nameIn(name, vhost), "its value is not a policy")
    return Option.toArray(policy)
  })
]

/** The keys that act. The others are listed. */
const definitionOf = (policy: Policy, list: (why: string) => void) =>
  Effect.gen(function* () {
    const definition = new Map(tableFromJson(policy.definition))
    for (const [key, field] of definition) {
      const problem = isIgnoredPolicyKey(key) ? `${key} is not supported` : yield* policyProblem(key, field)
      if (problem === undefined) continue
      list(problem)
      definition.delete(key)
    }
    return definition
  })

const putPolicy = (host: VirtualHost, policy: Policy, definition: ReturnType<typeof tableFromJson>, isOperator: boolean) => {
  const { name, pattern, priority } = policy
  const appliesTo = policy["apply-to"] || "all"
  if (!Schema.is(AmqpPolicyTarget)(appliesTo)) return Effect.fail(badRequest(`apply-to ${appliesTo} is not known`))
  const problem = patternSizeProblem(pattern, limits.textLengthMax)
  if (problem !== undefined) return Effect.fail(badRequest(`the pattern is refused: ${problem}`))
  if (expressionOf(pattern) === undefined) return Effect.fail(badRequest(`the pattern '${pattern}' cannot be read`))
  return asked((done) => host.putPolicy({ name, pattern, priority, appliesTo, definition, isOperator }, done))
}

const changesAtOnce = 64

/** The bindings of one commit are applied in one turn of the event loop. */
const bindingsPerChange = 25
const bindingGroupsAtOnce = 16

/** Works on many groups of items at once, so that they share the commits of the metadata. Each group is in the order of the file. */
const forEachGroup = <A, R>(
  items: ReadonlyArray<A>,
  keyOf: (item: A) => string,
  act: (group: ReadonlyArray<A>) => Effect.Effect<unknown, never, R>,
  groupsAtOnce = changesAtOnce
) =>
  Effect.gen(function* () {
    const groupsByKey = new Map<string, Array<A>>()
    yield* visitInSteps(
      "amqp.import-topology",
      items,
      (item) => groupsByKey.get(keyOf(item))?.push(item) ?? groupsByKey.set(keyOf(item), [item])
    )
    const groups = groupsByKey.values()
    // The workers share one pause, so that together they keep to one step. Items that exist already need no commit to wait for.
    const pause = makePause("amqp.import-topology")
    const worker = Effect.gen(function* () {
      for (let next = groups.next(); next.done !== true; next = groups.next()) {
        yield* pause
        yield* act(next.value)
      }
    })
    yield* Effect.replicateEffect(worker, Math.min(groupsAtOnce, groupsByKey.size), { concurrency: "unbounded", discard: true })
  })

const forEachNamed = <A extends { readonly name: string }, R>(
  items: ReadonlyArray<A>,
  act: (item: A) => Effect.Effect<unknown, never, R>
) =>
  forEachGroup(
    items,
    ({ name }) => name,
    (group) => Effect.forEach(group, act, { discard: true })
  )

/** An export lists suspended bindings too. Importing it again must not free them of their binders. */
const knownBinders = (known: Binding | undefined) => known?.binders

export const importTopology = (given: RabbitDefinitions, report: Report, tenantOf: TenantOf) =>
  Effect.gen(function* () {
    const hostsByTenant = new Map<string, VirtualHost>()
    const hostOfTenant = Effect.fnUntraced(function* (tenant: string) {
      const host = hostsByTenant.get(tenant) ?? (yield* hostOf(yield* knownTenant(tenant)))
      hostsByTenant.set(tenant, host)
      return host
    })
    const make = <R>(
      kind: string,
      name: string,
      vhost: string | undefined,
      act: (host: VirtualHost) => Effect.Effect<unknown, AdminError, R>
    ) => report.try(kind, nameIn(name, vhost), Effect.flatMap(hostOfTenant(tenantOf(vhost)), act))
    const checkExchangeName = yield* makeExchangeNameCheck(given.exchanges, ({ vhost }) => tenantOf(vhost))
    const checkQueueName = yield* makeQueueNameCheck(given.queues, ({ vhost }) => tenantOf(vhost))

    for (const [kind, policies] of Object.entries({
      operator_policies: operatorPoliciesOf(given, report),
      policies: given.policies
    })) {
      for (const policy of policies) {
        const { name, priority, vhost } = policy
        const definition = yield* definitionOf(policy, (why) => report.warn(kind, nameIn(name, vhost), why))
        // An empty policy still keeps those of lower priority away from its queues.
        if (definition.size === 0 && !policies.some((other) => other.vhost === vhost && other.priority < priority)) continue
        yield* make(kind, name, vhost, (host) => putPolicy(host, policy, definition, kind !== "policies"))
      }
    }
    // The default exchange is always there, and every queue is bound to it.
    yield* forEachNamed(
      given.exchanges.filter(({ name }) => name !== ""),
      ({ auto_delete: autoDelete, vhost, ...exchange }) =>
        make("exchanges", exchange.name, vhost, (host) =>
          Effect.andThen(checkExchangeName(host, tenantOf(vhost), exchange), declareExchange(host, { ...exchange, autoDelete }))
        )
    )
    yield* forEachNamed(given.queues, ({ auto_delete: autoDelete, type: _, vhost, ...queue }) =>
      make("queues", queue.name, vhost, (host) =>
        queue.name === ""
          ? Effect.fail(badRequest("a queue needs a name"))
          : Effect.andThen(checkQueueName(host, tenantOf(vhost), queue), declareQueue(host, { ...queue, autoDelete }))
      )
    )
    const bindSome = (some: RabbitDefinitions["bindings"]) =>
      Effect.gen(function* () {
        const vhost = some[0]?.vhost
        const bodies = some.map(({ arguments: args, destination, destination_type, routing_key, source }) => ({
          source,
          destination,
          destinationKind: destination_type,
          routingKey: routing_key,
          arguments: args
        }))
        const together = Effect.flatMap(hostOfTenant(tenantOf(vhost)), (host) => bindAll(host, bodies, knownBinders))
        const left = yield* Effect.orElseSucceed(together, () => bodies)
        for (let count = left.length; count < bodies.length; count++) report.count("bindings")
        for (const body of left)
          yield* make("bindings", `${body.source} to ${body.destination}`, vhost, (host) => bind(host, body, knownBinders))
      })
    const bindings = given.bindings.filter(({ source }) => source !== "")
    const pause = makePause("amqp.import-topology")
    yield* forEachGroup(
      bindings,
      ({ destination, vhost }) => JSON.stringify([vhost, destination]),
      (group) =>
        Effect.forEach(slicesOf(group, bindingsPerChange), (some) => Effect.andThen(pause, bindSome(some)), { discard: true }),
      bindingGroupsAtOnce
    )
  })
