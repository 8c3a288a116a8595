/**
 * AMQP's exchanges, queues, bindings and policies. The built-in exchanges and the private queues of clients are left out.
 */
import * as Effect from "effect/Effect"
import type { AmqpBindingBody, AmqpQueueSummary } from "../../admin/Amqp.js"
import { canonicalText } from "../../admin/Comparison.js"
import { ApplyError } from "../AdminPort.js"
import { differenceText, ifDifferent, type Kind, named, planObjects, type TenantScope } from "../Kind.js"

const isBrokerNamed = (name: string): boolean => name === "" || name.startsWith("amq.")

const isPrivate = ({ exclusive, name }: AmqpQueueSummary): boolean => exclusive || isBrokerNamed(name)

const withoutName = <A extends { readonly name: string }>({ name: _, ...fields }: A) => fields

/** AMQP cannot change a declaration, and a replacement would lose messages and bindings. */
const refuseChange = (present: object, wanted: object) => {
  const difference = differenceText(present, wanted)
  const message = `it cannot be changed (${difference}). Delete it first, or use a policy`
  return difference === undefined ? undefined : Effect.fail(new ApplyError({ message }))
}

export const exchanges: Kind = {
  section: "exchanges",
  export: ({ admin, query }) =>
    Effect.map(admin("GET /amqp/exchanges", { query }), (all) => ({
      exchanges: Object.fromEntries(all.filter(({ name }) => !isBrokerNamed(name)).map((one) => [one.name, withoutName(one)]))
    })),
  plan: (scope) => {
    const { admin, entry, query } = scope
    const stored = Effect.map(admin("GET /amqp/exchanges", { query }), named)
    return planObjects(scope, {
      kind: "exchange",
      wanted: Object.entries(entry.exchanges ?? {}),
      stored,
      create: (name, body) => ({ run: () => admin("PUT /amqp/exchanges/:name", { params: { name }, query, body }) }),
      change: (_, wanted, present) => refuseChange(withoutName(present), wanted),
      remove: (name) =>
        isBrokerNamed(name)
          ? undefined
          : (consent) => admin("DELETE /amqp/exchanges/:name", { params: { name }, query: { ...query, ...consent } })
    })
  }
}

const declarationOf = ({ arguments: given, autoDelete, durable }: AmqpQueueSummary) => ({ durable, autoDelete, arguments: given })

export const queues: Kind = {
  section: "queues",
  export: ({ admin, query }) =>
    Effect.map(admin("GET /amqp/queues", { query }), (all) => ({
      queues: Object.fromEntries(all.filter((queue) => !isPrivate(queue)).map((queue) => [queue.name, declarationOf(queue)]))
    })),
  plan: (scope) => {
    const { admin, entry, query } = scope
    const stored = Effect.map(admin("GET /amqp/queues", { query }), named)
    return planObjects(scope, {
      kind: "queue",
      wanted: Object.entries(entry.queues ?? {}),
      stored,
      create: (name, body) => ({ run: () => admin("PUT /amqp/queues/:name", { params: { name }, query, body }) }),
      change: (_, wanted, present) => {
        // A queue without a type in the file has got the tenant's default type, which may have changed since.
        const type = { "x-queue-type": present.arguments["x-queue-type"] ?? "classic" }
        return refuseChange(
          { ...declarationOf(present), arguments: { ...type, ...present.arguments } },
          { ...wanted, arguments: { ...type, ...wanted.arguments } }
        )
      },
      remove: (name, present) =>
        isPrivate(present)
          ? undefined
          : (consent) => admin("DELETE /amqp/queues/:name", { params: { name }, query: { ...query, ...consent } })
    })
  }
}

const sharedBindings = Effect.fnUntraced(function* ({ admin, query }: TenantScope) {
  const all = yield* admin("GET /amqp/bindings", { query })
  const shared = new Set((yield* admin("GET /amqp/queues", { query })).flatMap((queue) => (isPrivate(queue) ? [] : [queue.name])))
  return all
    .filter(
      ({ destination, destinationKind, source }) => source !== "" && (destinationKind !== "queue" || shared.has(destination))
    )
    .map(({ isSuspended: _, ...binding }) => binding)
})

/** A binding has no name, so all its fields identify it. */
const describedBinding = (binding: AmqpBindingBody) => {
  const { arguments: given, destination, destinationKind, routingKey, source } = binding
  const ends = `${JSON.stringify(source)} to ${destinationKind} ${JSON.stringify(destination)}`
  const table = Object.keys(given).length === 0 ? "" : ` and ${canonicalText(given)}`
  return [`${ends} with key ${JSON.stringify(routingKey)}${table}`, binding] as const
}

export const bindings: Kind = {
  section: "bindings",
  export: (scope) => Effect.map(sharedBindings(scope), (bindings) => ({ bindings })),
  plan: (scope) => {
    const { admin, entry, query } = scope
    const stored = Effect.map(sharedBindings(scope), (all) => all.map(describedBinding))
    return planObjects(scope, {
      kind: "binding",
      wanted: (entry.bindings ?? []).map(describedBinding),
      stored,
      create: (_, body) => ({ run: () => admin("POST /amqp/bindings", { query, body }) }),
      change: () => undefined,
      remove: (_, body) => () => admin("POST /amqp/bindings/delete", { query, body })
    })
  }
}

export const policies: Kind = {
  section: "policies",
  export: ({ admin, query }) =>
    Effect.map(admin("GET /amqp/policies", { query }), (all) => ({
      policies: Object.fromEntries(all.map((policy) => [policy.name, withoutName(policy)]))
    })),
  plan: (scope) => {
    const { admin, entry, query } = scope
    const route = "PUT /amqp/policies/:name"
    const stored = Effect.map(admin("GET /amqp/policies", { query }), named)
    return planObjects(scope, {
      kind: "policy",
      wanted: Object.entries(entry.policies ?? {}),
      stored,
      create: (name, body) => ({ run: () => admin(route, { params: { name }, query, body }) }),
      change: (name, body, present) =>
        ifDifferent(withoutName(present), body, () => admin(route, { params: { name }, query, body })),
      remove: (name) => () => admin("DELETE /amqp/policies/:name", { params: { name }, query })
    })
  }
}
