/** Opens the connection that the URL of a PostgreSQL connector describes. As in libpq, the first host that is suitable is used. */
import { tcpKeepAliveMs } from "@effectmq/runtime/clock/tcpKeepAliveMs"
import pg from "pg"
import { type PostgresHost, type PostgresTls, type PostgresUrl, parsePostgresUrl } from "../../definitions/core/PostgresUrl.js"
import { Outage, outageOf } from "../../Connector.js"
import type { Dialing } from "../Link.js"

const usualConnectMs = 15_000
/** The hosts share this time, so that each of them is tried before the `Link` gives up. */
const allHostsMsMax = 45_000

const sslOf = ({ ca, cert, key, verifies }: PostgresTls): pg.ClientConfig["ssl"] => ({
  ...(ca !== undefined && { ca }),
  ...(cert !== undefined && { cert, key }),
  ...(verifies === "nothing" && { rejectUnauthorized: false }),
  ...(verifies === "issuer" && { checkServerIdentity: () => undefined })
})

const connectMsOf = ({ connectTimeoutSeconds: seconds, hosts }: PostgresUrl): number =>
  Math.min(seconds === undefined ? usualConnectMs : seconds > 0 ? 1000 * seconds : allHostsMsMax, allHostsMsMax / hosts.length)

/** `expired` rejects when the time is over. One deadline covers all transports of a host, the login and the check of the session. */
const deadlineOf = (ms: number) => {
  let timer: NodeJS.Timeout | undefined
  const expired = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no answer within ${Math.round(ms / 100) / 10} s`)), ms).unref()
  })
  return { expired, cancel: () => clearTimeout(timer) }
}

/** The login is always given, so that the library takes none from the broker's environment or files. */
const clientOf = (url: PostgresUrl, host: PostgresHost, hasTls: boolean, connector: string): pg.Client => {
  const config = {
    ...host,
    user: url.user,
    password: () => url.password,
    database: url.database,
    ssl: hasTls && sslOf(url.tls),
    sslnegotiation: url.tls.isDirect ? ("direct" as const) : ("postgres" as const),
    enableChannelBinding: hasTls && url.channelBinding !== "disable",
    options: url.options,
    application_name: url.applicationName ?? `effectmq ${connector}`,
    // Rows that cannot share a statement are sent without a round trip for each.
    pipeline: true,
    keepAlive: true,
    keepAliveInitialDelayMillis: tcpKeepAliveMs
  }
  return new pg.Client(config)
}

/**
 * The library only prefers channel binding. These listeners run before its own, and end the connection before it answers any other
 * request for the password, or accepts a server that has not proved that it knows the password.
 */
const requireChannelBinding = ({ connection }: pg.Client): void => {
  const refuse = () => {
    connection.emit("error", new Error("the server did not use channel binding, which the URL requires"))
    connection.stream.destroy()
  }
  let isProved = false
  connection.on("authenticationCleartextPassword", refuse).on("authenticationMD5Password", refuse)
  connection.on("authenticationSASL", ({ mechanisms }) => mechanisms.includes("SCRAM-SHA-256-PLUS") || refuse())
  // The library fails the connection if the signature in this message is wrong.
  connection.on("authenticationSASLFinal", () => (isProved = true))
  connection.once("readyForQuery", () => isProved || refuse())
}

const checkSession = async (client: pg.Client, target: PostgresUrl["targetSession"]): Promise<void> => {
  if (target === "any") return
  const text =
    "SELECT pg_catalog.pg_is_in_recovery() AS standby, pg_catalog.current_setting('transaction_read_only') AS read_only"
  const [{ read_only: readOnly, standby }] = (await client.query<{ standby: boolean; read_only: string }>(text)).rows
  if (standby) throw new Error("the server is a standby")
  if (target === "read-write" && readOnly === "on") throw new Error("the session is read-only")
}

/** Whether the server has refused this transport and might accept the other. 28000 means that `pg_hba.conf` has no matching entry. */
const isTransportRefused = (error: unknown): boolean => {
  const { code = "", message } = error as { readonly code?: string; readonly message: string }
  return code === "28000" || code.startsWith("ERR_SSL_") || message.includes("does not support SSL")
}

/** `broken` is called when a connection that was ready ends. */
export const dialPostgres = (text: string, connector: string, broken: (error: unknown) => void): Dialing<pg.Client> => {
  const url = parsePostgresUrl(text)
  let latest: pg.Client | undefined
  let isClosed = false

  const connect = async (host: PostgresHost, hasTls: boolean, expired: Promise<never>): Promise<pg.Client> => {
    if (isClosed) throw new Outage("the connection was closed")
    const client = clientOf(url, host, hasTls, connector)
    latest = client
    // Until the client is ready, its errors also reject the call that is waiting.
    client.on("error", () => undefined)
    if (url.channelBinding === "require") requireChannelBinding(client)
    try {
      await Promise.race([client.connect().then(() => checkSession(client, url.targetSession)), expired])
    } catch (error) {
      client.connection.stream.destroy()
      throw error
    }
    return client.on("error", broken).on("end", () => broken("PostgreSQL closed the connection"))
  }

  const connectToAny = async (): Promise<pg.Client> => {
    const reasons: Array<string> = []
    for (const host of url.hosts) {
      const deadline = deadlineOf(connectMsOf(url))
      for (const transport of url.transports) {
        try {
          const client = await connect(host, transport === "tls", deadline.expired)
          deadline.cancel()
          return client
        } catch (error) {
          const where = url.hosts.length > 1 ? `${host.host}:${host.port}: ` : ""
          reasons.push(where + outageOf(error).message)
          if (!isTransportRefused(error)) break
        }
      }
      deadline.cancel()
    }
    throw new Outage(reasons.join("; "))
  }

  const close = () => {
    isClosed = true
    // The client waits for the statements in flight, which a server that hangs never answers.
    setTimeout(() => latest?.connection.stream.destroy(), 1000).unref()
    latest?.end().catch(() => undefined)
  }
  return { ready: connectToAny(), close }
}
