/**
 * Identifies users by an LDAP directory or Active Directory: searches the entry, binds as it, and collects its groups and theirs.
 *
 * Names are sent as the values of filters, never as filter text. A user is named as its entry is, so that another spelling does not get past a
 * ban or a deny rule. Groups are complete or the login fails, because a missing one could skip a deny rule.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { AndFilter, EqualityFilter, FilterParser, OrFilter, ResultCodeError } from "ldapts"
import { AuthenticationFailed, badCredentials, type Explain, passwordText } from "./Authenticator.js"
import type { Identity, IdentityProvider } from "./providers/IdentityProvider.js"
import { CircuitBreaker } from "./providers/CircuitBreaker.js"
import { LdapConnection, valuesOf } from "./providers/LdapConnection.js"
import { causeText, RemoteLogins, type RemoteOptions, timeoutMsDefault } from "./providers/RemoteLogins.js"

export interface LdapProviderOptions extends RemoteOptions {
  /** The provider's name in chains. Default `ldap`. */
  readonly name?: string
  /** Tried in order. `ldap://` must accept StartTLS. */
  readonly urls: ReadonlyArray<string>
  /** PEM; default: the authorities that Node trusts. */
  readonly authorities?: string | undefined
  /** The account that searches. Absent: users are searched anonymously, and groups as the user. */
  readonly account?: { readonly dn: string; readonly password: string } | undefined
  readonly userBase: string
  /** Default `uid`. */
  readonly userAttribute?: string
  /** A filter that the entry must match too. */
  readonly userFilter?: string
  /** Absent: users have no groups. */
  readonly groupBase?: string | undefined
  /** Default `cn`. */
  readonly groupAttribute?: string
  /** Default `member`. */
  readonly memberAttribute?: string
  /** The limit on the groups of one user, including nested ones. Default 2,000. */
  readonly groupsMax?: number
  /** Default `default`. */
  readonly tenant?: string
  /** How long a login lasts; default and 0: as long as its connection. */
  readonly loginMinutes?: number
}

export class LdapProvider extends Context.Service<LdapProvider, IdentityProvider>()("@effectmq/security/LdapProvider") {}

const membersPerSearchMax = 50
/** Longer ones can make a server drop the connection, which would count as an outage. */
const nameLengthMax = 256
const passwordBytesMax = 1024

const isAnswer = (error: unknown): boolean => error instanceof AuthenticationFailed || error instanceof ResultCodeError

/** Throws if `userFilter` is no filter. */
export const make = (options: LdapProviderOptions, nowMs: () => number = Date.now): IdentityProvider => {
  const {
    account,
    authorities,
    groupBase,
    groupsMax = 2000,
    loginMinutes = 0,
    name = "ldap",
    tenant = "default",
    userBase
  } = options
  const { groupAttribute = "cn", memberAttribute = "member", timeoutMs = timeoutMsDefault, userAttribute = "uid" } = options
  const userFilter = FilterParser.parseString(options.userFilter ?? "(objectClass=*)")
  const servers = options.urls.map((url) => ({ url, authorities, timeoutMs, breaker: new CircuitBreaker(nowMs) }))
  const remote = new RemoteLogins(options, nowMs)
  /** Apart from the logins, so that a look-up never stands in for one. */
  const lookUps = new RemoteLogins(options, nowMs)

  const bindAccount = async (connection: LdapConnection): Promise<void> => {
    if (account !== undefined && !(await connection.bind(account.dn, account.password))) {
      throw new Error(`the password of ${account.dn} is refused`)
    }
  }

  /** Breadth first; groups may contain each other. */
  const groupsOf = async (connection: LdapConnection, base: string, userDn: string): Promise<ReadonlyArray<string>> => {
    const namesByDn = new Map<string, ReadonlyArray<string>>()
    const members = [userDn]
    while (members.length > 0) {
      const filters = members
        .splice(0, membersPerSearchMax)
        .map((value) => new EqualityFilter({ attribute: memberAttribute, value }))
      for (const group of await connection.searchAll(base, new OrFilter({ filters }), [groupAttribute], groupsMax)) {
        if (!namesByDn.has(group.dn)) members.push(group.dn)
        namesByDn.set(group.dn, valuesOf(group, groupAttribute))
      }
      if (namesByDn.size > groupsMax) {
        throw new AuthenticationFailed({
          reason: "not-authorized",
          message: `the user is in more than ${groupsMax} groups: see auth.ldap.groupsMax`
        })
      }
    }
    return [...new Set([...namesByDn.values()].flat())].sort()
  }

  /** Without a password the user is only looked up. */
  const logIn = async (
    connection: LdapConnection,
    username: string,
    password: string | undefined,
    explain?: Explain
  ): Promise<Identity | undefined> => {
    await bindAccount(connection)
    const filter = new AndFilter({ filters: [new EqualityFilter({ attribute: userAttribute, value: username }), userFilter] })
    const entries = await connection.search(userBase, filter, { attributes: [userAttribute], sizeLimit: 2 })
    explain?.(name, `${filter} below ${userBase} finds ${entries.map(({ dn }) => dn).join(" and ") || "nobody"}`)
    const [entry] = entries
    if (entry === undefined) return undefined
    const [user] = valuesOf(entry, userAttribute)
    if (entries.length > 1) throw badCredentials("more than one entry has the name")
    if (user === undefined) throw badCredentials(`the entry's ${userAttribute} cannot be read`)
    if (password !== undefined) {
      if (!(await connection.bind(entry.dn, password))) throw badCredentials("the directory refuses the password")
      explain?.(name, "the directory accepts the password")
    }
    if (groupBase === undefined) return { tenant, user, groups: [], roles: [] }
    if (password !== undefined) await bindAccount(connection)
    const groups = await groupsOf(connection, groupBase, entry.dn)
    explain?.(name, `groups below ${groupBase}, nested ones included: ${groups.join(", ") || "none"}`)
    return { tenant, user, groups, roles: [] }
  }

  const ask = async (username: string, password: string | undefined, explain?: Explain): Promise<Identity | undefined> => {
    const failures: Array<Error> = []
    for (const server of servers) {
      try {
        explain?.(name, `asking ${server.url}`)
        const work = () => LdapConnection.use(server, (connection) => logIn(connection, username, password, explain))
        return await server.breaker.call(work, isAnswer)
      } catch (cause) {
        if (cause instanceof AuthenticationFailed) throw cause
        explain?.(name, causeText(cause))
        failures.push(new Error(server.url, { cause }))
      }
    }
    throw new AggregateError(failures)
  }

  const lookUpOf = (user: string) => ({ name: user, password: new Uint8Array(0), explain: undefined })

  const lookUp = (user: string) => lookUps.identify(lookUpOf(user), () => ask(user, undefined))

  const byPassword = (username: string, password: Uint8Array, explain?: Explain) =>
    remote.identify({ name: username, password, explain }, async () => {
      const identity = await ask(username, passwordText(password), explain)
      if (identity !== undefined) lookUps.forget(lookUpOf(identity.user))
      return identity
    })

  /** Only the node at which a user has signed in has the password. */
  const lookUpAsUser = (user: string, password: Uint8Array) =>
    password.length === 0
      ? Effect.fail(
          new AuthenticationFailed({ reason: "unavailable", message: "the directory cannot be asked without a password" })
        )
      : byPassword(user, password)

  return {
    name,
    takes: "password",
    // Without an account, only the user may be able to read its groups.
    follow: account === undefined ? lookUpAsUser : lookUp,
    identify: ({ explain, password, username = "" }) => {
      if (username === "" || username.length > nameLengthMax || password.length > passwordBytesMax)
        return Effect.succeed(undefined)
      const found = byPassword(username, password, explain)
      return loginMinutes === 0
        ? found
        : Effect.map(found, (identity) => identity && { ...identity, expiresAtMs: nowMs() + loginMinutes * 60_000 })
    }
  }
}

export const layer = (options: LdapProviderOptions): Layer.Layer<LdapProvider> => Layer.sync(LdapProvider, () => make(options))
