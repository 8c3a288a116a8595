import { describe, expect, it } from "@effect/vitest"
import { Meters } from "@effectmq/metrics/Meters"
import { layerMemory } from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import { listen } from "@effectmq/network/listeners/Listener"
import type { TlsOptions } from "@effectmq/network/listeners/tls/TlsOptions"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import { createPrivateKey } from "node:crypto"
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { type ConnectionOptions, connect, type TLSSocket } from "node:tls"
import { fixture, fixturePath, tcpClient, tlsClient, webSocketClient } from "./support/Clients.js"
import { serverTls } from "./support/Harness.js"
import { echo, makePeers } from "./support/Peer.js"
import { threadsIfAsked } from "./support/Threads.js"
import { until } from "./support/until.js"

const at = { host: "127.0.0.1", port: 0, drainTimeoutMs: 50 }
const services = Layer.provideMerge(threadsIfAsked, Layer.provideMerge(ConnectionLimits.layer(), layerMemory))

const live = (name: string, body: Effect.Effect<void, unknown, Scope | ConnectionLimits.ConnectionLimits | Meters>) =>
  it.live(name, () => Effect.provide(body, services))

const authorities = { clientAuthorities: { pem: fixture("authority.pem") } }
const goodClient = { cert: fixture("client.pem"), key: fixture("client.key.pem") }
const strangeClient = { cert: fixture("stranger.pem"), key: fixture("stranger.key.pem") }

const start = (tls: Partial<TlsOptions>, kind: "tls" | "wss" = "tls", options: { readonly handshakeTimeoutMs?: number } = {}) =>
  Effect.gen(function* () {
    const { acceptor, peers } = makePeers(echo)
    const listener = yield* listen({ kind, ...at, ...options, tls: { ...serverTls, ...tls } }, acceptor)
    const meters = yield* Meters
    const countOf = (reason: string) => meters.snapshot().get(`effectmq_connections_refused_total{reason="${reason}"}`) ?? 0
    /** A client may see its refusal before a socket thread has reported it. */
    const refused = (reason: string, countMin = 0) =>
      Effect.map(
        until("refused", () => countOf(reason) >= countMin),
        () => countOf(reason)
      )
    return { peers, listener, port: listener.port, countOf, refused }
  })

const tls = (port: number, options: ConnectionOptions = {}) => Effect.tryPromise(() => tlsClient(port, options))

const temporaryFolder = Effect.acquireRelease(
  Effect.sync(() => mkdtempSync(join(tmpdir(), "effectmq-tls-"))),
  (made) => Effect.sync(() => rmSync(made, { recursive: true }))
)

const encryptedKey = createPrivateKey(fixture("server.key.pem")).export({
  ...{ type: "pkcs8", format: "pem" },
  ...{ cipher: "aes-256-cbc", passphrase: "sesame" }
}) as string

/** The name in the certificate that the server shows. */
const shownName = (port: number): Effect.Effect<string> =>
  Effect.callback((resume) => {
    const socket: TLSSocket = connect({ port, host: "127.0.0.1", rejectUnauthorized: false }, () => {
      const name = socket.getPeerCertificate().subject.CN
      socket.destroy()
      resume(Effect.succeed(String(name)))
    })
    socket.on("error", () => {})
  })

describe("client certificates", () => {
  live(
    "required: a good one is shown to the protocol",
    Effect.gen(function* () {
      const { peers, port } = yield* start({ ...authorities, clientCertificate: "required" })
      const client = yield* tls(port, goodClient)
      client.write(Buffer.from("hello"))
      yield* until("echo", () => client.received().toString() === "hello")
      expect(peers[0]?.connection.peerCertificate).toEqual({
        commonName: "sensor-1",
        subject: "O=EffectMQ tests,OU=Sensors,CN=sensor-1",
        fingerprint256: expect.stringMatching(/^([0-9A-F]{2}:){31}[0-9A-F]{2}$/),
        authorityIds: [expect.stringMatching(/^[0-9a-f]{64}$/)]
      })
    })
  )

  for (const [name, options] of [
    ["none", {}],
    ["one by somebody else", strangeClient]
  ] as const)
    live(
      `required: ${name} is refused`,
      Effect.gen(function* () {
        const { peers, port, refused } = yield* start({ ...authorities, clientCertificate: "required" })
        const client = yield* Effect.result(tls(port, options))
        if (client._tag === "Success") yield* until("closed", () => client.success.closed())
        expect(yield* refused("client-certificate", 1)).toBe(1)
        expect(peers.length).toBe(0)
      })
    )

  live(
    "optional: none is fine, a bad one is not",
    Effect.gen(function* () {
      const { peers, port, refused } = yield* start({ ...authorities, clientCertificate: "optional" })
      yield* tls(port)
      yield* until("accepted", () => peers.length === 1)
      expect(peers[0]?.connection.peerCertificate).toBe(undefined)
      yield* tls(port, goodClient)
      yield* until("accepted", () => peers.length === 2)
      expect(peers[1]?.connection.peerCertificate?.commonName).toBe("sensor-1")
      const client = yield* Effect.result(tls(port, strangeClient))
      if (client._tag === "Success") yield* until("closed", () => client.success.closed())
      expect(yield* refused("client-certificate", 1)).toBe(1)
    })
  )

  live(
    "that are revoked are refused as soon as the list says so, also where TLS resumes a session",
    Effect.gen(function* () {
      const folder = yield* temporaryFolder
      const clientRevocations = { file: join(folder, "crl.pem") }
      copyFileSync(fixturePath("revoked-none.crl.pem"), clientRevocations.file)
      const clientAuthorities = { pem: fixture("revoking-authority.pem") }
      const { listener, peers, port, refused } = yield* start({
        ...{ clientAuthorities, clientRevocations },
        ...{ clientCertificate: "required", reloadCheckIntervalMs: 0 }
      })
      const identity = { cert: fixture("revoked.pem"), key: fixture("revoked.key.pem") }
      const sessions: Array<Buffer> = []
      const socket = connect({ port, host: "127.0.0.1", rejectUnauthorized: false, ...identity })
      socket.on("session", (session) => void sessions.push(session))
      yield* until("accepted", () => peers.length === 1 && sessions.length > 0)
      copyFileSync(fixturePath("revoked.crl.pem"), clientRevocations.file)
      yield* listener.reloadCertificates
      for (const session of [undefined, sessions[0]]) {
        const client = yield* Effect.result(tls(port, { ...identity, ...(session === undefined ? {} : { session }) }))
        if (client._tag === "Success") yield* until("closed", () => client.success.closed())
      }
      expect(yield* refused("client-certificate", 2)).toBe(2)
      expect(peers.length).toBe(1)
      socket.destroy()
    })
  )

  live(
    "reach the protocol through a secure WebSocket",
    Effect.gen(function* () {
      const { peers, port } = yield* start({ ...authorities, clientCertificate: "required" }, "wss")
      yield* Effect.tryPromise(() => webSocketClient(`wss://127.0.0.1:${port}/mqtt`, ["mqtt"], goodClient))
      yield* until("accepted", () => peers.length === 1)
      expect(peers[0]?.connection.peerCertificate?.commonName).toBe("sensor-1")
      expect(peers[0]?.connection.transport).toBe("wss")
    })
  )
})

describe("handshakes", () => {
  live(
    "that fail are counted and disturb nobody",
    Effect.gen(function* () {
      const { peers, port, refused } = yield* start({ minVersion: "TLSv1.3" })
      const plain = yield* Effect.promise(() => tcpClient(port))
      plain.write(Buffer.from("this is not TLS at all"))
      yield* until("closed", () => plain.closed())
      expect((yield* Effect.result(tls(port, { maxVersion: "TLSv1.2" })))._tag).toBe("Failure")
      yield* until("counted", () => peers.length === 0)
      expect(yield* refused("tls-handshake", 2)).toBe(2)
      const client = yield* tls(port)
      client.write(Buffer.from("hello"))
      yield* until("echo", () => client.received().toString() === "hello")
    })
  )

  live(
    "that take too long are ended",
    Effect.gen(function* () {
      const { port, countOf } = yield* start({}, "tls", { handshakeTimeoutMs: 10 })
      const silent = yield* Effect.promise(() => tcpClient(port))
      yield* until("closed", () => silent.closed())
      yield* until("counted", () => countOf("handshake-timeout") + countOf("tls-handshake") > 0)
      expect(countOf("handshake-timeout") + countOf("tls-handshake")).toBe(1)
    })
  )
})

describe("certificates", () => {
  live(
    "are read from files, and again when they change",
    Effect.gen(function* () {
      const folder = yield* temporaryFolder
      const certificate = { file: join(folder, "server.pem") }
      const key = { file: join(folder, "server.key.pem") }
      const use = (name: string): void => {
        copyFileSync(fixturePath(`${name}.key.pem`), key.file)
        copyFileSync(fixturePath(`${name}.pem`), certificate.file)
      }
      use("server")
      const watching = yield* start({ certificate, key, reloadCheckIntervalMs: 5 })
      const asked = yield* start({ certificate, key, reloadCheckIntervalMs: 0 })
      const client = yield* tls(watching.port)
      expect(yield* shownName(watching.port)).toBe("localhost")
      use("server2")
      while ((yield* shownName(watching.port)) !== "second.localhost") yield* Effect.yieldNow
      expect(yield* shownName(asked.port)).toBe("localhost")
      yield* asked.listener.reloadCertificates
      expect(yield* shownName(asked.port)).toBe("second.localhost")
      client.write(Buffer.from("still here"))
      yield* until("echo", () => client.received().toString() === "still here")
      writeFileSync(key.file, "no key")
      const error = yield* Effect.flip(asked.listener.reloadCertificates)
      expect(error.reason).toBe("certificate")
      expect(yield* shownName(asked.port)).toBe("second.localhost")
    })
  )

  live(
    "may have a key that is encrypted",
    Effect.gen(function* () {
      const { port } = yield* start({ key: { pem: encryptedKey }, keyPassphrase: "sesame" })
      expect(yield* shownName(port)).toBe("localhost")
    })
  )

  for (const [name, options, reason, says] of [
    ["a file that is not there", { certificate: { file: "/nowhere/server.pem" } }, "certificate", "/nowhere/server.pem"],
    ["a file that is no PEM", { certificate: { file: fixturePath("README.md") } }, "certificate", "README.md cannot be used"],
    ["what is no PEM", { key: { pem: "no key" } }, "certificate", "the key given cannot be used"],
    ["an encrypted key alone", { key: { pem: encryptedKey } }, "certificate", "it is encrypted, and no passphrase is set"],
    ["a revocation list that is none", { clientRevocations: { pem: "x" } }, "certificate", "the revocation list given cannot"],
    ["authorities that are none", { clientAuthorities: { pem: "x" } }, "certificate", "the authority given cannot be used"],
    [
      "a key of another certificate",
      { key: { pem: fixture("client.key.pem") } },
      "certificate",
      "the key given does not match the certificate"
    ],
    ["client certificates without authorities", { clientCertificate: "required" }, "invalid-options", "clientAuthorities"]
  ] as const)
    live(
      `that cannot be used are an error: ${name}`,
      Effect.gen(function* () {
        const error = yield* Effect.flip(start(options))
        expect(error.reason).toBe(reason)
        expect(error.message).toContain("cannot listen for tls on 127.0.0.1:0")
        expect(error.message).toContain(says)
      })
    )
})
