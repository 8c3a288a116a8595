/**
 * One connection to an LDAP server, always encrypted, for one login.
 *
 * ldapts connects again by itself when its connection is lost, and then without StartTLS. So no operation is begun on a connection that is gone.
 */
import {
  AndFilter,
  Client,
  type Entry,
  EqualityFilter,
  type Filter,
  InvalidCredentialsError,
  NotFilter,
  type SearchOptions,
  SizeLimitExceededError
} from "ldapts"

export interface LdapServer {
  readonly url: string
  /** PEM; undefined: the authorities that Node trusts. */
  readonly authorities: string | undefined
  readonly timeoutMs: number
}

export class LdapConnection {
  private isClosed = false
  /** A new connection would be in clear. */
  private needsUpgrade = false

  private constructor(private readonly client: Client) {}

  /** All of it, the handshake included, has `timeoutMs`. */
  static async use<A>({ authorities, timeoutMs, url }: LdapServer, work: (connection: LdapConnection) => Promise<A>): Promise<A> {
    const { hostname, protocol } = new URL(url)
    const host = hostname.replace(/^\[|\]$/g, "")
    const isAddress = /^[\d.]+$|:/.test(host)
    const tlsOptions = {
      host,
      ...(isAddress ? {} : { servername: host }),
      ...(authorities === undefined ? {} : { ca: authorities })
    }
    const isTls = protocol === "ldaps:"
    // With `tlsOptions`, ldapts speaks TLS from the first byte.
    const client = new Client({ url, timeout: timeoutMs, connectTimeout: timeoutMs, ...(isTls ? { tlsOptions } : {}) })
    const connection = new LdapConnection(client)
    const run = async () => {
      if (!isTls) {
        await client.startTLS(tlsOptions).catch((cause) => Promise.reject(new Error("StartTLS failed", { cause })))
        connection.needsUpgrade = true
      }
      return work(connection)
    }
    let timer: NodeJS.Timeout | undefined
    const deadline = new Promise<never>((_, reject) => {
      timer = setTimeout(() => reject(new Error(`no answer within ${timeoutMs} ms`)), timeoutMs)
    })
    const running = run()
    const close = () => void client.unbind().catch(() => undefined)
    try {
      return await Promise.race([running, deadline])
    } finally {
      clearTimeout(timer)
      connection.isClosed = true
      close()
      // It may still be connecting.
      running.then(close, close)
    }
  }

  /** False: the password is wrong. It must not be empty, or the bind is an anonymous one [RFC 4513 5.1.2]. */
  async bind(dn: string, password: string): Promise<boolean> {
    if (password === "") return false
    try {
      await this.open().bind(dn, password)
      return true
    } catch (error) {
      if (error instanceof InvalidCredentialsError) return false
      throw error
    }
  }

  async search(base: string, filter: Filter, options: SearchOptions): Promise<ReadonlyArray<Entry>> {
    return (await this.open().search(base, { scope: "sub", filter, ...options })).searchEntries
  }

  /**
   * All matching entries, page by page; it stops once it has more than `entriesMax`.
   *
   * OpenLDAP's size limit, by default 500, holds for all pages of a search together. Past it, the search is repeated without the entries that
   * are known, by their `entryDN` [RFC 5020]. One known entry is not excluded: a server that cannot evaluate that filter would find nothing,
   * which must not pass for a complete result.
   */
  async searchAll(base: string, filter: Filter, attributes: Array<string>, entriesMax: number): Promise<ReadonlyArray<Entry>> {
    const entriesByDn = new Map<string, Entry>()
    for (;;) {
      const [witness, ...excluded] = entriesByDn.keys()
      const others = excluded.map((value) => new NotFilter({ filter: new EqualityFilter({ attribute: "entryDN", value }) }))
      const options = { scope: "sub", filter: new AndFilter({ filters: [filter, ...others] }), attributes, paged: true } as const
      let hasWitness = witness === undefined
      try {
        for await (const { searchEntries } of this.open().searchPaginated(base, options)) {
          for (const entry of searchEntries) entriesByDn.set(entry.dn, entry)
          hasWitness ||= searchEntries.some(({ dn }) => dn === witness)
          if (entriesByDn.size > entriesMax) return [...entriesByDn.values()]
          // The next page must not open a new connection.
          this.open()
        }
      } catch (error) {
        if (error instanceof SizeLimitExceededError && entriesByDn.size > excluded.length + 1) continue
        throw error
      }
      if (hasWitness) return [...entriesByDn.values()]
      throw new SizeLimitExceededError(`the server returns only ${entriesByDn.size} entries of one search`)
    }
  }

  private open(): Client {
    if (this.isClosed || (this.needsUpgrade && !this.client.isConnected)) throw new Error("the connection was lost")
    return this.client
  }
}

/** Servers spell attribute names their own way. One value comes as a text, several as a list. */
export const valuesOf = (entry: Entry, attribute: string): ReadonlyArray<string> =>
  Object.entries(entry)
    .flatMap(([name, values]) => (name.toLowerCase() === attribute.toLowerCase() ? [values].flat() : []))
    .map(String)
    .sort()
