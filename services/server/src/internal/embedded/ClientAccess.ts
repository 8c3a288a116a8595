/**
 * Adapts `authenticate` and `authorize` of `startBroker` to the broker's ports. A function that throws or gives a wrong result allows nothing.
 */
import { coversFilter } from "@effectmq/messaging/core/TopicFilter"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { Authenticator, badCredentials, type Credentials, type Principal, passwordText } from "@effectmq/security/Authenticator"
import { Authorizer, type Permissions } from "@effectmq/security/Authorizer"
import type { FollowRights, RightsChange } from "@effectmq/security/Rights"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { BrokerClient, BrokerOptions, BrokerProtocol, ClientRights } from "../../BrokerTypes.js"
import { claimedUser, noExchange } from "../passwords.js"
import type { Reporter } from "./Reporter.js"

type Checks = Pick<Permissions, "publish" | "subscribe">

const everything: Checks = { publish: () => true, subscribe: () => true }
const nothing: Checks = { publish: () => false, subscribe: () => false }

export interface Login {
  readonly client: BrokerClient
  checks: Checks
  /** The latest call of `reauthorize` that has considered this login. */
  seenRound: number
  /** The round in which `checks` were asked for. */
  checksRound: number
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

export class ClientAccess {
  private readonly loginsByPrincipal = new WeakMap<Principal, Login>()
  private readonly listeners = new Set<(change: RightsChange) => void>()
  /** Counts the calls of `reauthorize`. */
  private round = 0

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
          Effect.zipRight(Effect.promise(() => this.logIn(credentials))),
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
          publish: (topic, retain) => this.checksOf(login).publish(topic, retain),
          subscribe: (filter) => this.checksOf(login).subscribe(filter)
        }
      }
    })
    return Layer.merge(authenticator, this.options.authorize === undefined ? Layer.empty : authorizer)
  }

  loginOf(principal: Principal): Login | undefined {
    return this.loginsByPrincipal.get(principal)
  }

  /** The protocol ends the connection when it next reviews its clients. */
  end(login: Login): void {
    login.isEnded = true
    this.changed(login)
  }

  /** `connected` has the logins of all connections. A client that is still connecting is asked about when it first uses its rights. */
  beginRound(connected: Iterable<Login>): void {
    const missed = [...connected].filter((login) => {
      const hasMissed = login.seenRound < this.round
      login.seenRound = this.round + 1
      return hasMissed
    })
    this.round++
    for (const login of missed) void this.reauthorize(login)
  }

  /** It never rejects. */
  async reauthorize(login: Login): Promise<void> {
    const { round } = this
    login.seenRound = round
    const checks = await this.authorize(login.client).catch((error) => {
      this.reporter.failed("authorize", error)
      login.isEnded = true
      return nothing
    })
    // A slow answer must not undo a newer one.
    if (round >= login.checksRound) Object.assign(login, { checks, checksRound: round })
    this.changed(login)
  }

  private checksOf(login: Login): Checks {
    if (login.seenRound < this.round) void this.reauthorize(login)
    return login.checks
  }

  private changed({ client }: Login): void {
    for (const listener of this.listeners) listener({ tenant: defaultTenant, clientId: client.clientId })
  }

  private async authorize(client: BrokerClient): Promise<Checks> {
    const { options, reporter } = this
    const { authorize } = options
    if (authorize === undefined) return everything
    const rights = await authorize(client)
    reporter.checkKeys("the result of authorize", rights, ["publish", "subscribe"])
    return { publish: checkOf(rights, "publish", reporter), subscribe: checkOf(rights, "subscribe", reporter) }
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
    if (authenticate !== undefined && (await authenticate(attempt)) !== true) return undefined
    const { round } = this
    const checks = await this.authorize(withRequest(client))
    const principal = { tenant, user: client.user, superuser: false }
    this.loginsByPrincipal.set(principal, { client, checks, seenRound: round, checksRound: round, isEnded: false })
    return principal
  }
}
