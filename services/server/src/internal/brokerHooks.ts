/**
 * Adapts the plain functions of `startBroker` to the broker's ports. A function that throws or gives a wrong result allows nothing.
 */
import { coversFilter } from "@effectmq/messaging/core/TopicFilter"
import { Waiting } from "@effectmq/messaging/pipeline/Pipeline"
import type { TenantSpace } from "@effectmq/messaging/TenantSpace"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { Authenticator, badCredentials, type Credentials, passwordText, type Principal } from "@effectmq/security/Authenticator"
import { Authorizer, type Permissions } from "@effectmq/security/Authorizer"
import { ConnectionWatcher } from "@effectmq/security/Login"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { BrokerClient, BrokerOptions, BrokerProtocol, ClientRights } from "../BrokerTypes.js"
import { listenTo } from "./listenTo.js"
import { claimedUser, noExchange } from "./passwords.js"
import { waitingInterceptor } from "./waitingInterceptor.js"

/** Logs the failure of one of the user's functions. */
export type Report = (name: string, error: unknown) => void

const everything: Permissions = { publish: () => true, subscribe: () => true }
const nothing: Permissions = { publish: () => false, subscribe: () => false }

const refusePromise = (result: unknown): void => {
  if (!(result instanceof Promise)) return
  result.catch(() => undefined)
  throw new TypeError("the function must be synchronous")
}

const checkOf = (rights: ClientRights, action: keyof ClientRights, report: Report): ((target: string) => boolean) => {
  const right = rights[action] ?? []
  let hasReported = false
  return (target) => {
    try {
      const result = typeof right === "function" ? right(target) : right.some((filter) => coversFilter(filter, target))
      refusePromise(result)
      return result === true
    } catch (error) {
      if (!hasReported) report(`the right "${action}"`, error)
      hasReported = true
      return false
    }
  }
}

/** Calls a function of the user outside the broker's current work. */
const notify = (name: string, report: Report, call: () => unknown): void =>
  void Promise.resolve()
    .then(call)
    .catch((error) => report(name, error))

/** Logins wait for `started`, so that no client connects before its event can be reported. */
export const access = (options: BrokerOptions, started: Effect.Effect<void>, report: Report) => {
  const { authenticate, authorize, onConnect, onDisconnect } = options
  const clientsByPrincipal = new WeakMap<Principal, BrokerClient>()
  const permissionsByPrincipal = new WeakMap<Principal, Permissions>()
  const logIn = async (credentials: Credentials): Promise<Principal | undefined> => {
    const { address, certificateCommonName, clientId, listener, password, tenant } = credentials
    if (tenant !== defaultTenant) return undefined
    const protocol = listener?.split(".")[0] as BrokerProtocol
    const client = { protocol, clientId, user: claimedUser(credentials), address }
    const attempt = {
      ...client,
      password: password && passwordText(password),
      passwordBytes: password && Buffer.from(password),
      certificateCommonName
    }
    if (authenticate !== undefined && (await authenticate(attempt)) !== true) return undefined
    const principal = { tenant, user: client.user, superuser: false }
    clientsByPrincipal.set(principal, client)
    if (authorize === undefined) return principal
    const rights = await authorize(client)
    permissionsByPrincipal.set(principal, {
      publish: checkOf(rights, "publish", report),
      subscribe: checkOf(rights, "subscribe", report)
    })
    return principal
  }
  const authenticator = Layer.succeed(Authenticator, {
    // `Login` logs a rejection, and refuses the client as "unavailable".
    authenticate: (credentials) =>
      started.pipe(
        Effect.zipRight(Effect.promise(() => logIn(credentials))),
        Effect.flatMap((principal) => (principal === undefined ? Effect.fail(badCredentials()) : Effect.succeed(principal)))
      ),
    exchange: noExchange,
    open: () => authenticate === undefined
  })
  const authorizer = Layer.succeed(Authorizer, {
    // For an absent client, the broker only checks again what it allowed while the client was connected, such as a will or a binding.
    permissions: ({ isAway, principal }) => permissionsByPrincipal.get(principal) ?? (isAway === true ? everything : nothing)
  })
  // Kafka and AMQP report their connections here. For MQTT, see `reportMqttClients`.
  const watcher = Layer.succeed(ConnectionWatcher, ({ clientId, principal }) => {
    const client = { ...(clientsByPrincipal.get(principal) as BrokerClient), clientId }
    notify("onConnect", report, () => onConnect?.(client))
    return () => notify("onDisconnect", report, () => onDisconnect?.(client, "closed"))
  })
  return Layer.mergeAll(authenticator, watcher, authorize === undefined ? Layer.empty : authorizer)
}

export const interceptor = ({ intercept }: BrokerOptions): Layer.Layer<never> =>
  intercept === undefined ? Layer.empty : Layer.succeed(Waiting, waitingInterceptor(intercept))

/** The events come from the topics below `$SYS`, to which no client can publish. */
export const reportMqttClients = (space: TenantSpace, options: BrokerOptions, report: Report): void => {
  for (const [name, event] of [
    ["onConnect", "connected"],
    ["onDisconnect", "disconnected"]
  ] as const) {
    const handle = options[name]
    if (handle === undefined) continue
    listenTo(space, `$SYS/brokers/+/clients/+/${event}`, ({ payload }) => {
      const text = payload.toString()
      notify(name, report, () => {
        const { clientid, ipaddress, reason, username } = JSON.parse(text)
        return handle({ protocol: "mqtt", clientId: clientid, user: username ?? undefined, address: ipaddress }, reason)
      })
    })
  }
}
