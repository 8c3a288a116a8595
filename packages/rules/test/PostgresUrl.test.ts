/** The URLs of the PostgreSQL connector. test/peers/sinks/postgresUrls.test.ts tries them against the real server. */
import { once } from "node:events"
import { type AddressInfo, createServer } from "node:net"
import { expect, it, onTestFinished } from "vitest"
import { connectorProblem } from "../src/definitions/core/connectorProblem.js"
import { parsePostgresUrl } from "../src/definitions/core/PostgresUrl.js"
import { withoutSecrets } from "../src/definitions/core/secrets.js"
import { dialPostgres } from "../src/connectors/postgres/postgresClient.js"

const pem = encodeURIComponent("-----BEGIN CERTIFICATE-----\na+b\n")
const authenticatedAndReady = Buffer.from("5200000008000000005a0000000549", "hex")
const withQuery = (query: string) => `postgres://u:SECRET@h/db?${query}`

it("reads several hosts, and shows them without the secrets", () => {
  const url = "postgresql://u%40x:SEC,@RET@a,[::1]:6432,b:5433/my%20db?options=-c%20a%3Db+c&connect_timeout=3"
  expect(parsePostgresUrl(url)).toMatchObject({
    hosts: [
      { host: "a", port: 5432 },
      { host: "::1", port: 6432 },
      { host: "b", port: 5433 }
    ],
    user: "u@x",
    password: "SEC,@RET",
    database: "my db",
    options: "-c a=b+c",
    connectTimeoutSeconds: 3
  })
  expect(withoutSecrets({ type: "postgres", url, table: "t" })).toMatchObject({
    url: "postgresql://u%40x:***@a,[::1]:6432,b:5433/my%20db?***"
  })
})

it.each([
  ["", "tls,plain", "nothing"],
  ["sslmode=disable", "plain", "nothing"],
  ["sslmode=allow", "plain,tls", "nothing"],
  ["sslmode=prefer", "tls,plain", "nothing"],
  ["sslmode=no-verify", "tls", "nothing"],
  ["sslmode=require", "tls", "host"],
  ["ssl=true", "tls", "host"],
  ["sslrootcert=system", "tls", "host"],
  [`sslmode=require&sslrootcert=${pem}`, "tls", "issuer"],
  ["sslmode=verify-ca", "tls", "host"],
  [`sslmode=verify-ca&sslrootcert=${pem}`, "tls", "issuer"],
  [`sslmode=verify-full&sslrootcert=${pem}`, "tls", "host"],
  ["sslmode=allow&channel_binding=require", "tls", "nothing"],
  ["sslmode=require&channel_binding=require", "tls", "host"]
])("?%s connects by %s and verifies %s", (query, transports, verifies) =>
  expect(parsePostgresUrl(withQuery(query))).toMatchObject({ transports: transports.split(","), tls: { verifies } })
)

it.each([
  ["SECRET=1", "unknown parameter"],
  ["sslmode=SECRET", "supports sslmode=disable"],
  ["sslmode=verify-full&sslmode=disable", "twice"],
  ["application_name=SECRET#&sslmode=verify-full", "would hide"],
  ["sslrootcert=/SECRET.pem", "not a path"],
  [`sslmode=prefer&sslrootcert=${pem}`, "without TLS"],
  ["sslmode=disable&ssl=true", "without TLS"],
  [`sslmode=no-verify&sslrootcert=${pem}`, "would ignore"],
  ["sslmode=verify-ca&sslrootcert=system", "needs sslmode=verify-full"],
  [`sslcert=${pem}`, "together"],
  ["sslmode=disable&channel_binding=require", "needs TLS"],
  ["gssencmode=require", "supports gssencmode"],
  ["target_session_attrs=standby", "any, read-write, primary"],
  ["options=SECRET%00user%00admin", "%00"],
  ["connect_timeout=SECRET", "number of seconds"]
])("?%s is refused", (query, reason) => {
  const problem = connectorProblem({ type: "postgres", url: withQuery(query), table: "t" })
  expect(problem).toContain(reason)
  expect(problem).not.toContain("SECRET")
})

it.each([
  ["", true],
  ["sslmode=prefer", true],
  ["sslmode=require", false],
  ["sslmode=prefer&channel_binding=require", false]
])("with ?%s, a server without TLS is used: %s", async (query, isUsed) => {
  // The request for TLS has 8 bytes, and the request to end the session has 5.
  const server = createServer((socket) =>
    socket
      .on("error", () => undefined)
      .on("data", ({ length }) => length > 5 && socket.write(length === 8 ? "N" : authenticatedAndReady))
  )
  await once(server.listen(0, "127.0.0.1"), "listening")
  const url = `postgres://u:p@127.0.0.1:${(server.address() as AddressInfo).port}/db?${query}`
  const { close, ready } = dialPostgres(url, "c", () => undefined)
  onTestFinished(() => void server.close())
  onTestFinished(close)
  if (isUsed) await ready
  else await expect(ready).rejects.toMatchObject({ message: expect.stringContaining("does not support SSL") })
})

it("tries the next host if one accepts the login and then does not answer", async () => {
  const listen = async (answer: Buffer | string) => {
    const server = createServer((socket) => socket.on("error", () => undefined).once("data", () => socket.write(answer)))
    await once(server.listen(0, "127.0.0.1"), "listening")
    onTestFinished(() => void server.close())
    return `127.0.0.1:${(server.address() as AddressInfo).port}`
  }
  const [silent, refusing] = [await listen(authenticatedAndReady), await listen("E\0\0\0\x0bMfull\0\0")]
  const url = `postgres://u:p@${silent},${refusing}/db?sslmode=disable&target_session_attrs=primary&connect_timeout=1`
  const { close, ready } = dialPostgres(url, "c", () => undefined)
  onTestFinished(close)
  await expect(ready).rejects.toMatchObject({ message: `${silent}: no answer within 1 s; ${refusing}: full` })
})
