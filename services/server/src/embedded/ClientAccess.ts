/**
 * Adapts `authenticate` and `authorize` of `startBroker` to the broker's ports. A function that throws or gives a wrong result allows nothing.
 */
import { coversFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { Authenticator, badCredentials, type Credentials, type Principal, passwordText } from "@effectmq/security/Authenticator"
import { Authorizer, type Permissions } from "@effectmq/security/Authorizer"
import type { FollowRights, RightsChange } from "@effectmq/security/core/RightsChange"
import { isLoopback } from "@effectmq/network/sockets/Loopback"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { BrokerClient, BrokerOptions, BrokerProtocol, ClientRights } from "../BrokerTypes.js"
import { claimedUser, noExchange } from "../security/passwords.js"
import { notLocal } from "../security/LocalAnonymous.js"
import type { Reporter } from "./Reporter.js"

type Checks = Pick<Permissions, "publish" | "subscribe">

const everything: Checks = { publish: () => true, subscribe: () => true }
const nothing: Checks = { publish: () => false, subscribe: () => false }

export interface Login {
  readonly client: BrokerClient
  checks: Checks
  /** Counts the calls of `authorize`. It is 0 until the client is authenticated. */
  askedCount: number
  /** The number of the call that gave `checks`. */
  answeredCount: number
  isEnded: boolean
}

const refusePromise = (result: unknown): void => {
  if (!(result instanceof Promise)) return
  result.catch(() => undefined)
  throw new TypeError("the function must be synchronous")
}

const checkOf = (rights: ClientRights, action: keyof ClientRights, reporter: Reporter): ((target: string) => boolean) => {
  const right = rights[action] ?? []
  let hasReported = false
  return (target) => {
    try {
      const result = typeof right === "function" ? right(target) : right.some((filter) => coversFilter(filter, target))
      refusePromise(result)
      return result === true
    } catch (error) {
      if (!hasReported) reporter.failed(`the right "${action}"`, error)
      hasReported = true
      return false
    }
  }
}

/** A proxy or a foreign web page can reach a loopback port. A client on a Unix socket has no address. */
const isLocal = ({ address }: Credentials): boolean => address === "" || isLoopback(address)

export class ClientAccess {
  private readonly loginsByPrincipal = new WeakMap<Principal, Login>()
  private readonly listeners = new Set<(change: RightsChange) => void>()
  /** No protocol reports a client that gives up between its login and its connection, so these logins are held weakly. */
  private readonly underWay = new Set<WeakRef<Login>>()
  private readonly referencesByLogin = new WeakMap<Login, WeakRef<Login>>()
  private readonly abandoned = new FinalizationRegistry<WeakRef<Login>>((reference) => this.underWay.delete(reference))

  constructor(
    private readonly options: Pick<BrokerOptions, "authenticate" | "authorize">,
    private readonly reporter: Reporter
  ) {}

  /** Logins wait for `started`, so that no client connects before its event can be reported. */
  layer(started: Effect.Effect<void>): Layer.Layer<Authenticator> {
    const onChange: FollowRights = (listener) => {
      this.listeners.add(listener)
      return () => void this.listeners.delete(listener)
    }
    const authenticator = Layer.succeed(Authenticator, {
      // `Login` logs a rejection, and refuses the client as "unavailable".
      authenticate: (credentials) =>
        started.pipe(
          Effect.filterOrFail(() => this.options.authenticate !== undefined || isLocal(credentials), notLocal),
          Effect.andThen(Effect.promise(() => this.logIn(credentials))),
          Effect.flatMap((principal) => (principal === undefined ? Effect.fail(badCredentials()) : Effect.succeed(principal)))
        ),
      exchange: noExchange,
      open: () => this.options.authenticate === undefined,
      holds: (principal) => this.loginOf(principal)?.isEnded !== true,
      onChange
    })
    const authorizer = Layer.succeed(Authorizer, {
      permissions: ({ isAway, principal }) => {
        const login = this.loginOf(principal)
        // For an absent client, the broker only checks again what it allowed while the client was connected, such as a will or a binding.
        if (login === undefined) return isAway === true ? everything : nothing
        return {
          publish: (topic, retain) => login.checks.publish(topic, retain),
          subscribe: (filter) => login.checks.subscribe(filter)
        }
      }
    })
    return Layer.merge(authenticator, this.options.authorize === undefined ? Layer.empty : authorizer)
  }

  loginOf(principal: Principal): Login | undefined {
    return this.loginsByPrincipal.get(principal)
  }

  /** The logins that have begun, and whose clients are not yet in the list of connected clients. */
  connecting(): Array<Login> {
    return [...this.underWay].flatMap((reference) => reference.deref() ?? []).filter(({ isEnded }) => !isEnded)
  }

  /** The client has connected, or has been refused. */
  settled(login: Login): void {
    const reference = this.referencesByLogin.get(login)
    if (reference !== undefined && this.underWay.delete(reference)) this.abandoned.unregister(reference)
  }

  /** The protocol refuses a client that is connecting, and ends a connection when it next reviews its clients. */
  end(login: Login): void {
    login.isEnded = true
    this.changed(login)
  }

  /** It never rejects. A client that is still being authenticated gets its first rights afterwards. */
  async reauthorize(login: Login): Promise<void> {
    if (login.askedCount === 0) return
    await this.askForRights(login).catch((error) => {
      this.reporter.failed("authorize", error)
      Object.assign(login, { checks: nothing, answeredCount: login.askedCount, isEnded: true })
    })
    this.changed(login)
  }

  private changed({ client }: Login): void {
    for (const listener of this.listeners) listener({ tenant: defaultTenant, clientId: client.clientId })
  }

  private async askForRights(login: Login): Promise<void> {
    const { options, reporter } = this
    const { authorize } = options
    if (authorize === undefined) return
    const number = ++login.askedCount
    const rights = await authorize(login.client)
    reporter.checkKeys("the result of authorize", rights, ["publish", "subscribe"])
    const checks = { publish: checkOf(rights, "publish", reporter), subscribe: checkOf(rights, "subscribe", reporter) }
    // A slow answer must not undo a newer one.
    if (number > login.answeredCount) Object.assign(login, { checks, answeredCount: number })
  }

  private begin(client: BrokerClient): Login {
    const login = { client, checks: nothing, askedCount: 0, answeredCount: 0, isEnded: false }
    // Without `authenticate`, a client has no rights to lose.
    if (this.options.authenticate === undefined) return login
    const reference = new WeakRef(login)
    this.underWay.add(reference)
    this.referencesByLogin.set(login, reference)
    this.abandoned.register(login, reference, reference)
    return login
  }

  private async logIn(credentials: Credentials): Promise<Principal | undefined> {
    const { address, certificateCommonName, clientId, listener, password, request, tenant } = credentials
    if (tenant !== defaultTenant) return undefined
    const { authenticate } = this.options
    const protocol = listener?.split(".")[0] as BrokerProtocol
    const client: BrokerClient = { protocol, clientId, user: claimedUser(credentials), address }
    // Programs log and serialise their clients, and a request is large and circular.
    const withRequest = <A>(value: A): A =>
      request === undefined ? value : Object.defineProperty(value, "request", { value: request })
    const passwords = { password: password && passwordText(password), passwordBytes: password && Buffer.from(password) }
    const attempt = withRequest({ ...client, ...passwords, certificateCommonName })
    const login = this.begin(withRequest(client))
    let isAdmitted = false
    try {
      if (authenticate !== undefined && (await authenticate(attempt)) !== true) return undefined
      await this.askForRights(login)
      isAdmitted = true
    } finally {
      if (!isAdmitted) this.settled(login)
    }
    const principal = { tenant, user: client.user, superuser: false }
    this.loginsByPrincipal.set(principal, login)
    return principal
  }
}
