/** Opens the connection that the URL of a PostgreSQL connector describes. */
import pg from "pg"

/** Every option is given, so that the library takes no login from the broker's environment or files. */
export const clientOf = (text: string, connector: string): pg.Client => {
  const url = new URL(text)
  const mode = url.searchParams.get("sslmode") ?? "disable"
  return new pg.Client({
    host: url.hostname.replace(/^\[|\]$/g, ""),
    port: Number(url.port || 5432),
    user: decodeURIComponent(url.username),
    password: () => decodeURIComponent(url.password),
    database: decodeURIComponent(url.pathname.slice(1)),
    ssl: mode !== "disable",
    application_name: `effectmq ${connector}`,
    connectionTimeoutMillis: 15_000,
    // Rows that cannot share a statement are sent without a round trip for each.
    pipeline: true,
    keepAlive: true
  })
}
