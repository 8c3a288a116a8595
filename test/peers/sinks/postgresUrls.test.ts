/**
 * The parameters of a PostgreSQL URL against real servers with and without TLS.
 */
import { writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { makeCertificates } from "../../support/Certificates.js"
import { adminOf } from "../../support/Pipelines.js"
import { until } from "../../support/Until.js"
import { type PostgresPeer, startPostgres } from "./PostgresPeer.mjs"

/** The broker trusts the first authority by itself, and the second only where a URL names it. */
const [trusted, provider] = [makeCertificates(), makeCertificates("by_certificate")]
let broker: BrokerProcess
let admin: ReturnType<typeof adminOf>
/** `misnamed` has a trusted certificate for another host. */
const servers = {} as Record<"plain" | "secure" | "misnamed", PostgresPeer>
let count = 0

const hostOf = (server: PostgresPeer) => new URL(server.url).host
const setting = async (server: PostgresPeer, name: string) => String((await server.query(`SHOW ${name}`))[0][name])

const methodsByUser = {
  only_tls: "hostssl scram-sha-256",
  only_plain: "hostnossl scram-sha-256",
  by_cleartext: "hostssl password",
  by_md5: "hostssl md5",
  by_trust: "hostssl trust",
  by_certificate: "hostssl cert"
}

beforeAll(async () => {
  const settings = { "connectors.secrets.folder": dirname(provider.caFile) }
  broker = await BrokerProcess.start({ settings, environment: { NODE_EXTRA_CA_CERTS: trusted.caFile } })
  admin = adminOf(broker)
  await admin.put("topics/source", { partitions: 1 })
  await admin.call("POST", "records/source", { payload: '{"n":1}' })
  servers.plain = await startPostgres(await freePort())
  servers.secure = await startPostgres(await freePort(), provider)
  servers.misnamed = await startPostgres(await freePort(), { certFile: trusted.clientCertFile, keyFile: trusted.clientKeyFile })
  for (const server of Object.values(servers)) {
    await server.query(`CREATE FUNCTION has_tls() RETURNS bool LANGUAGE sql AS 'SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()';
      CREATE TABLE sessions (n int, tls bool DEFAULT has_tls(), name text DEFAULT current_setting('application_name'))`)
  }
  const { secure } = servers
  for (const user of Object.keys(methodsByUser)) {
    const encryption = user === "by_md5" ? "md5" : "scram-sha-256"
    await secure.query(`SET password_encryption = '${encryption}'; CREATE USER ${user} SUPERUSER PASSWORD 's3 cret'`)
  }
  const lines = Object.entries({ ...methodsByUser, sink: "host scram-sha-256" }).map(([user, method]) =>
    method.replace(" ", ` all ${user} 127.0.0.1/32 `)
  )
  writeFileSync(await setting(secure, "hba_file"), `${lines.join("\n")}\n`)
  await secure.query(`ALTER SYSTEM SET ssl_ca_file = '${provider.caFile}'`)
  await secure.crash()
  await secure.start()
}, 120_000)

afterAll(async () => {
  await Promise.all([broker?.remove(), ...Object.values(servers).map((server) => server.stop())])
  for (const certificates of [trusted, provider]) certificates.remove()
})

const urlOf = (hosts: string, query: string, user = "sink") => `postgresql://${user}:s3%20cret@${hosts}/postgres?${query}`

/** Returns "tls" or "plain" for the session that has written to `server`, or else the connector's problem. */
const outcomeOf = async (url: string, server: PostgresPeer): Promise<string> => {
  const name = `pg${count++}`
  await admin.put(`connectors/${name}`, { type: "postgres", url, table: "sessions", topic: "source", start: "earliest" })
  const { problem } = await admin.status(`connectors/${name}`, ({ problem, sent }) => sent > 0 || problem !== undefined)
  await admin.call("DELETE", `connectors/${name}`)
  const [row] = await server.query("SELECT tls FROM sessions WHERE name = $1", [`effectmq ${name}`])
  return row === undefined ? String(problem) : row["tls"] ? "tls" : "plain"
}

const ca = "sslrootcert=${file:ca.pem}"
const bound = `sslmode=verify-full&${ca}&channel_binding=require`

it.each<[keyof typeof servers, string, string, RegExp]>([
  ["plain", "sink", "sslmode=prefer", /^plain$/],
  ["plain", "sink", "channel_binding=prefer", /^plain$/],
  ["plain", "sink", "sslmode=no-verify", /does not support SSL/],
  ["plain", "sink", "sslmode=prefer&channel_binding=require", /does not support SSL/],
  ["secure", "sink", "sslmode=prefer", /^tls$/],
  ["secure", "only_plain", "sslmode=prefer", /^plain$/],
  ["secure", "sink", "sslmode=allow", /^plain$/],
  ["secure", "only_tls", "sslmode=allow", /^tls$/],
  ["secure", "sink", "sslmode=no-verify", /^tls$/],
  ["secure", "sink", "sslmode=require", /certificate/],
  ["secure", "sink", "sslmode=verify-ca", /certificate/],
  ["secure", "sink", "sslrootcert=system", /certificate/],
  ["secure", "sink", `sslmode=require&${ca}`, /^tls$/],
  ["secure", "sink", `sslmode=verify-full&${ca}&sslnegotiation=direct`, /^tls$/],
  ["misnamed", "sink", "sslmode=verify-ca", /does not match/],
  ["misnamed", "sink", "sslmode=verify-full", /does not match/],
  ["misnamed", "sink", `sslmode=verify-ca&${ca}`, /certificate/],
  ["secure", "sink", bound, /^tls$/],
  ["secure", "sink", "channel_binding=require", /^tls$/],
  ["secure", "by_cleartext", bound, /did not use channel binding/],
  ["secure", "by_md5", bound, /did not use channel binding/],
  ["secure", "by_trust", bound, /did not use channel binding/],
  ["secure", "by_md5", "channel_binding=prefer", /^tls$/],
  ["secure", "by_certificate", ca, /requires a valid client certificate/],
  ["secure", "by_certificate", `${ca}&sslcert=\${file:client.pem}&sslkey=\${file:client.key}`, /^tls$/],
  ["secure", "sink", `${ca}&sslcert=\${file:client.pem}&sslkey=\${file:server.key}`, /mismatch/]
])("the %s server, as %s, with %s", async (name, user, query, expected) =>
  expect(await outcomeOf(urlOf(hostOf(servers[name]), query, user), servers[name])).toMatch(expected)
)

it("passes options and the application's name to the session", async () => {
  const { plain } = servers
  await plain.query("CREATE SCHEMA plant; CREATE TABLE plant.sessions (LIKE public.sessions INCLUDING ALL)")
  const url = urlOf(hostOf(plain), "options=-c%20search_path%3Dplant&application_name=own")
  await admin.put("connectors/options", { type: "postgres", url, table: "sessions", topic: "source", start: "earliest" })
  await admin.status("connectors/options", ({ sent }) => sent === 1)
  await admin.call("DELETE", "connectors/options")
  expect(await plain.query("SELECT name FROM plant.sessions")).toEqual([{ name: "own" }])
})

it("skips hosts that are down or standbys, and follows a failover", async () => {
  const { misnamed: standby, plain: primary } = servers
  const readOnly = "options=-c%20default_transaction_read_only%3Don&target_session_attrs=read-write"
  expect(await outcomeOf(urlOf(hostOf(primary), readOnly), primary)).toContain("the session is read-only")
  writeFileSync(join(await setting(standby, "data_directory"), "standby.signal"), "")
  await standby.crash()
  await standby.start()
  const hosts = [`127.0.0.1:${await freePort()}`, hostOf(standby), hostOf(primary)]
  const neither = await outcomeOf(urlOf(hosts.slice(0, 2).join(), "target_session_attrs=primary"), primary)
  expect(neither).toMatch(/ECONNREFUSED.*; 127.0.0.1:\d+: the server is a standby/)

  const url = urlOf(hosts.join(), "sslmode=prefer&target_session_attrs=read-write")
  await admin.put("connectors/moving", { type: "postgres", url, table: "sessions", topic: "source", start: "earliest" })
  const numbersAt = async (server: PostgresPeer) =>
    (await server.query("SELECT n FROM sessions WHERE name = 'effectmq moving' ORDER BY n")).map(({ n }) => n).join()
  await until(async () => (await numbersAt(primary)) === "1", "the primary has the row")
  await primary.crash()
  await standby.query("SELECT pg_promote()")
  await admin.call("POST", "records/source", { payload: '{"n":2}' })
  // This standby never had the first row, so the connector writes it again.
  await until(async () => (await numbersAt(standby)) === "1,2", "the promoted standby has both rows", 30_000)
}, 60_000)
