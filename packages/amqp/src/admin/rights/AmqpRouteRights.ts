/**
 * Who may make messages go somewhere. An operator needs the rights that its AMQP client would, or it could lead what it may not read
 * into a queue that it may. An administrator could give itself any right, and is not asked.
 */
import { AdminCaller, mayAs } from "@effectmq/admin/AdminCaller"
import { checkNotDenied } from "@effectmq/admin/callers/CallerRights"
import type { AmqpBindingBody } from "@effectmq/schemas/admin/Amqp"
import { deniesName, deniesTopic, type Permissions } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import { mayWriteTopicOf } from "../../routing/Route.js"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import { access, refused } from "../AmqpMessagesResource.js"

const isExempt = Effect.map(AdminCaller, (caller) => mayAs(caller, "administrator"))

/** Answers on whose rights the binding depends from now on, if on anybody's. */
export const checkMayBind = ({ destination, destinationKind, routingKey, source }: AmqpBindingBody) =>
  Effect.gen(function* () {
    if (yield* isExempt) return undefined
    const { binder, host, rights, user } = yield* access
    if (rights === undefined) return undefined
    const refusal = (what: string) => refused(`${what} in vhost '${host.name}' refused for user '${user}'`)
    const queue = destinationKind === "queue" ? host.topology.queue(destination) : undefined
    if (!rights.write(destination) || (queue !== undefined && !mayWriteTopicOf(queue, rights)))
      return yield* refusal(`write access to ${destinationKind} '${destination}'`)
    if (!rights.read(source)) return yield* refusal(`read access to exchange '${source}'`)
    const isTopic = host.topology.exchange(source)?.declaration.type === "topic"
    if (isTopic && (!rights.readTopic(source, routingKey) || !rights.readKey(source, routingKey)))
      return yield* refusal(`read access to topic '${routingKey}' in exchange '${source}'`)
    return source === sharedExchange ? binder : undefined
  })

/** `target`: the dead-letter exchange of a queue, or the alternate exchange of an exchange, as its arguments have it. */
export const checkMayPassOn = (name: string, target: unknown) =>
  Effect.gen(function* () {
    if (target === undefined || (yield* isExempt)) return
    const { host, rights, user } = yield* access
    if (rights === undefined || (typeof target === "string" && rights.read(name) && rights.write(target))) return
    return yield* refused(
      `read access to '${name}' or write access to its exchange in vhost '${host.name}' refused for user '${user}'`
    )
  })

/** `ownTopic`: the topic that stores a stream. */
export const deniesDiscarding = (permissions: Permissions, name: string, ownTopic: string | undefined): boolean =>
  deniesName(permissions, "subscribe", name) || (ownTopic !== undefined && deniesTopic(permissions, "publish", ownTopic))

/** Purging or deleting a queue discards its messages, and deleting an exchange or a binding stops them. */
export const checkMayDiscard = (tenantId: string, kind: "queue" | "exchange", name: string, ownTopic?: string) =>
  checkNotDenied(tenantId, `discard the messages of the ${kind} ${name}`, (permissions) =>
    deniesDiscarding(permissions, name, ownTopic)
  )

const routingPolicyKeys = ["dead-letter-exchange", "dead-letter-routing-key", "alternate-exchange"]

/** A pattern also covers names that do not exist yet, so the right to read them cannot be checked. */
export const checkMaySetPolicy = (definition: object) =>
  Effect.gen(function* () {
    const key = routingPolicyKeys.find((one) => one in definition)
    if (key !== undefined && !(yield* isExempt)) return yield* refused(`a policy with ${key} requires the role administrator`)
  })
