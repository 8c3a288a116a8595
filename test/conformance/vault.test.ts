/**
 * The answers of a Vault cluster that a single server never gives. A real Vault is in test/peers/vault.
 */
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { createServer, type RequestListener } from "node:http"
import { createServer as createTlsServer } from "node:https"
import type { AddressInfo } from "node:net"
import * as VaultMasterKey from "@effectmq/storage/VaultMasterKey"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { type Certificates, makeCertificates } from "../support/Certificates.js"
import { needs } from "../support/Tool.js"

const serve = async (listener: RequestListener, tls?: Certificates): Promise<string> => {
  const server =
    tls === undefined
      ? createServer(listener)
      : createTlsServer({ cert: readFileSync(tls.certFile), key: readFileSync(tls.keyFile) }, listener)
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => void server.close().closeAllConnections())
  return `${tls === undefined ? "http" : "https"}://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Answers with these statuses, and then with a ciphertext. `tokens` has one entry for each request. */
const active = async (...statuses: Array<number>) => {
  const tokens: Array<unknown> = []
  const url = await serve((request, response) => {
    tokens.push(request.headers["x-vault-token"])
    response.writeHead(statuses.shift() ?? 200).end('{"data":{"ciphertext":"vault:v1:a"}}')
  })
  return { url, tokens }
}

const standby = (to: string, tls?: Certificates) =>
  serve((request, response) => response.writeHead(307, { location: to + request.url }).end(), tls)

const wrapAt = (url: string, caFile?: string): Promise<string> =>
  VaultMasterKey.make({ url, key: "k", token: "t", caFile, timeoutMs: 50_000 })
    .wrap(Buffer.of(1))
    .pipe(
      Effect.catch(({ message }) => Effect.succeed(message)),
      Effect.runPromise
    )

it("follows a standby to the active node, and retries while that is not ready", async () => {
  const { tokens, url } = await active(412, 429, 503)
  expect([await wrapAt(await standby(url)), tokens]).toEqual(["vault:v1:a", ["t", "t", "t", "t"]])
})

it("gives up at a refusal and at a circle of redirects", async () => {
  expect(await wrapAt((await active(403)).url)).toMatch(/status 403/)
  expect(await wrapAt(await standby(""))).toMatch(/more than 3 redirects/)
})

it.runIf(needs("Vault over TLS", "openssl"))("does not follow a redirect from HTTPS to HTTP", async () => {
  const certificates = makeCertificates()
  onTestFinished(() => certificates.remove())
  const { tokens, url } = await active()
  expect(await wrapAt(await standby(url, certificates), certificates.caFile)).toMatch(/from https:.* not followed/)
  expect(tokens).toEqual([])
})
