/**
 * The port through which durable exchanges, queues, bindings and policies are kept, by tenant. The server keeps them in the cluster's
 * metadata; `layerMemory` forgets them with its process.
 */
import type { AmqpLimits } from "@effectmq/schemas/metadata/AmqpLimits"
import type { Principal } from "@effectmq/security/Authenticator"
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Definition, DefinitionChange, Policy } from "./topology/Definition.js"
import { type Binding, bindingKey } from "./exchanges/Binding.js"

/** They cannot be kept: there is no leader, a limit is reached, or something else that `message` says. */
export class DefinitionsError extends Data.TaggedError("DefinitionsError")<{
  readonly message: string
  /** The exchange that was to be deleted as unused has another binding. */
  readonly isInUse?: boolean | undefined
  /** Present if the changes may still take effect. It succeeds when they no longer can, and `onChange` has reported them if they did. */
  readonly withdraw?: Effect.Effect<void> | undefined
}> {}

/** A change of too many definitions for one turn of the event loop, as after a snapshot. Each definition is decoded when it is read. */
export interface LargeChange {
  wasTenantDeleted(tenant: string): boolean
  /** Returns false if the tenant is known to have no changes. */
  mayChange(tenant: string): boolean
  /** The tenant's changes, in an order in which each can be applied. undefined: it has none. */
  changesOf(tenant: string): Effect.Effect<Iterable<DefinitionChange> | undefined>
  /** The deletions of queues in all tenants. */
  readonly deletedQueues: Effect.Effect<Iterable<DefinitionChange>>
}

export interface DefinitionsService {
  /** In an order in which each can be made: exchanges and queues before their bindings. undefined: there is no such tenant. */
  of(tenant: string): ReadonlyArray<Definition> | undefined
  /** As `of`, but the event loop turns meanwhile. The definitions are those of the moment at which it begins. */
  read?(tenant: string): Effect.Effect<Iterable<Definition>>
  /** How many definitions `of` would return, without reading them. undefined: there is no such tenant. */
  count?(tenant: string): number | undefined
  tenants(): ReadonlyArray<string>
  /** Those that have a user of this name. */
  tenantsOfUser(name: string): ReadonlyArray<string>
  /** Whether the user may publish with another user's name in `user_id`. Absent: false. */
  mayImpersonate?(principal: Principal): boolean
  /** Clients that may be connected to the tenant; undefined: no limit. */
  connectionsMax(tenant: string): number | undefined
  /** Queues that the tenant may have; undefined: no limit. */
  queuesMax(tenant: string): number | undefined
  /** For the users of this name in all tenants together; undefined: no limits. */
  userLimits(name: string): AmqpLimits | undefined
  clusterName(): string | undefined
  /** Of queues that name no type; undefined: classic. */
  defaultQueueType(tenant: string): string | undefined
  /** Brings this node's metadata up to date, or gives up after a while. */
  readonly catchUp?: Effect.Effect<void>
  /** Whether other nodes may have changed the definitions without this node's knowledge. */
  isCutOff(): boolean
  /** The definition that is stored under the name of this one, with its id. */
  find?(tenant: string, definition: Definition): Definition | undefined
  /** Whether every new exchange and queue gets an id, so that `expected` tells a successor from a missing object. */
  readonly assignsIds: boolean
  /** Whether the exchange is the source of a stored binding. */
  isSource?(tenant: string, exchange: string): boolean
  /** The exchange's stored bindings as they are now, in the order in which they are cheapest to delete. Each is decoded when it is read. */
  bindingsFrom?(tenant: string, exchange: string): Iterator<Binding>
  /**
   * Answers when the changes are durable, and `onChange` has told them.
   *
   * @param expected the exchanges and queues that the changes are meant for. If one of them has been deleted or replaced, nothing changes.
   * @param unusedExchange an exchange that the changes delete as unused. An adapter that several nodes write to should fail with `isInUse` if a
   * binding from that exchange would remain.
   */
  submit(
    tenant: string,
    changes: ReadonlyArray<DefinitionChange>,
    expected?: ReadonlyArray<Definition>,
    unusedExchange?: string
  ): Effect.Effect<void, DefinitionsError>
  /**
   * Called inside the change, also when a tenant is deleted; must be quick and not throw. Returns how to stop that.
   *
   * @param onLarge may be called instead of `listener` for a large change. An adapter is free to ignore it.
   */
  onChange(
    listener: (tenant: string, changes: ReadonlyArray<DefinitionChange>, wasTenantDeleted?: boolean) => void,
    onLarge?: (change: LargeChange) => void
  ): () => void
}

export class Definitions extends Context.Service<Definitions, DefinitionsService>()("@effectmq/amqp/Definitions") {}

/** undefined: there is no such tenant. */
export const countOf = (definitions: DefinitionsService, tenant: string): number | undefined =>
  definitions.count === undefined ? definitions.of(tenant)?.length : definitions.count(tenant)

const order = ["policy", "exchange", "queue", "binding"]

/** The name under which a policy is kept: those of operators are a kind of their own. */
export const policyKind = ({ isOperator }: Pick<Policy, "isOperator">): "policy" | "operator-policy" =>
  isOperator === true ? "operator-policy" : "policy"

export const definitionKey = (definition: Definition): string => {
  switch (definition.kind) {
    case "exchange":
      return `exchange/${definition.exchange.name}`
    case "queue":
      return `queue/${definition.queue.name}`
    case "policy":
      return `${policyKind(definition.policy)}/${definition.policy.name}`
    case "binding":
      return `binding/${bindingKey(definition.binding)}`
  }
}

export const layerMemory = (tenants: ReadonlyArray<string> = ["default"]): Layer.Layer<Definitions> =>
  Layer.sync(Definitions, () => {
    const byTenant = new Map(tenants.map((tenant) => [tenant, new Map<string, Definition>()]))
    const listeners = new Set<(tenant: string, changes: ReadonlyArray<DefinitionChange>) => void>()
    return {
      of: (tenant) => {
        const definitions = byTenant.get(tenant)
        return definitions && [...definitions.values()].sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind))
      },
      tenants: () => [...byTenant.keys()],
      assignsIds: false,
      tenantsOfUser: () => [],
      connectionsMax: () => undefined,
      queuesMax: () => undefined,
      userLimits: () => undefined,
      clusterName: () => undefined,
      defaultQueueType: () => undefined,
      isCutOff: () => false,
      submit: (tenant, changes) =>
        Effect.sync(() => {
          for (const { change, definition } of changes) {
            if (change === "put") byTenant.get(tenant)?.set(definitionKey(definition), definition)
            else byTenant.get(tenant)?.delete(definitionKey(definition))
          }
          for (const listener of listeners) listener(tenant, changes)
        }),
      onChange: (listener) => {
        listeners.add(listener)
        return () => void listeners.delete(listener)
      }
    }
  })
