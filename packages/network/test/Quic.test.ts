import { describe, expect, it } from "@effect/vitest"
import { expectTypeOf } from "vitest"
import { Meters } from "@effectmq/metrics/Meters"
import { layerMemory } from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import type { Connection } from "@effectmq/network/connections/Connection"
import type { ListenError } from "@effectmq/network/listeners/ListenError"
import { type BoundListener, listen } from "@effectmq/network/listeners/Listener"
import { listenOn, type NetworkService } from "@effectmq/network/Network"
import type { TlsOptions } from "@effectmq/network/listeners/tls/TlsOptions"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import * as fc from "fast-check"
import { randomBytes } from "node:crypto"
import { MemoryAccount, AccountPool } from "@effectmq/network/budgets/AccountPool"
import { QuicMemory } from "../src/listeners/quic/QuicMemory.js"
import { createSocket } from "node:dgram"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { RetryTokens } from "../src/listeners/quic/RetryTokens.js"
import { fixture } from "./support/Clients.js"
import { serverTls } from "./support/Harness.js"
import { echo, makePeers, type Peer } from "./support/Peer.js"
import { hasQuic, type QuicClientOptions, quicClient } from "./support/QuicClient.js"
import { until } from "./support/until.js"

const services = Layer.provideMerge(ConnectionLimits.layer(), layerMemory)
const live = (name: string, body: Effect.Effect<void, unknown, Scope | ConnectionLimits.ConnectionLimits | Meters>) =>
  it.live(name, () => Effect.provide(body, services))

const start = (tls: Partial<TlsOptions> = {}, port = 0, prepare: (peer: Peer) => void = echo) =>
  Effect.gen(function* () {
    const { acceptor, peers } = makePeers(prepare)
    const at = { kind: "quic", host: "127.0.0.1", port, drainTimeoutMs: 50, applicationProtocol: "mqtt" } as const
    const listener = yield* listen({ ...at, tls: { ...serverTls, ...tls } }, acceptor)
    const meters = yield* Meters
    const connect = (options: QuicClientOptions = {}) => Effect.tryPromise(() => quicClient(listener.port, options))
    const refused = () => meters.snapshot().get('effectmq_connections_refused_total{reason="tls-handshake"}') ?? 0
    return {
      peers,
      listener,
      port: listener.port,
      connections: () => meters.snapshot().get("effectmq_connections"),
      echoes: (options?: QuicClientOptions) =>
        Effect.flatMap(connect(options), (client) => {
          client.write(Buffer.from("hello"))
          return until("echo", () => client.received().toString() === "hello")
        }),
      refuses: (options?: QuicClientOptions) =>
        Effect.gen(function* () {
          const [before, accepted] = [refused(), peers.length]
          yield* Effect.ignore(connect(options))
          yield* until("refused", () => refused() > before)
          expect(peers.length).toBe(accepted)
        })
    }
  })

const clientAuthorities = { pem: fixture("authority.pem") }

describe.runIf(hasQuic)("a QUIC listener", () => {
  live(
    "refuses another application protocol, and gives its place back",
    Effect.gen(function* () {
      const { connections, refuses } = yield* start()
      yield* refuses({ applicationProtocol: "h3" })
      yield* until("no connection", () => connections() === 0)
    })
  )

  for (const [limit, reason] of [
    ["connectionsMax", "total-limit"],
    ["connectionsPerAddressMax", "address-limit"]
  ] as const) {
    it.live(`refuses a client beyond ${limit} without a handshake`, () =>
      Effect.gen(function* () {
        const { connections, echoes, port } = yield* start()
        yield* echoes()
        const outcome = yield* Effect.promise(() => quicClient(port).then(() => "connected", String))
        expect(outcome).toBe("Error: QUIC error 2")
        expect((yield* Meters).snapshot().get(`effectmq_connections_refused_total{reason="${reason}"}`)).toBeGreaterThan(0)
        expect(connections()).toBe(1)
      }).pipe(
        Effect.provide(
          Layer.provideMerge(ConnectionLimits.layer({ ...ConnectionLimits.defaultConnectionLimits, [limit]: 1 }), layerMemory)
        )
      )
    )
  }

  for (const clientCertificate of ["required", "optional"] as const) {
    live(
      `checks client certificates that are ${clientCertificate}`,
      Effect.gen(function* () {
        const { echoes, peers, refuses } = yield* start({ clientAuthorities, clientCertificate })
        yield* echoes({ certificate: "client" })
        yield* refuses({ certificate: "stranger" })
        yield* clientCertificate === "required" ? refuses() : echoes()
        const names = peers.map(({ connection }) => connection.peerCertificate?.commonName)
        expect(names).toEqual(clientCertificate === "required" ? [expect.any(String)] : [expect.any(String), undefined])
      })
    )
  }

  live(
    "reads its certificates again, and keeps a connection until its authority is removed",
    Effect.gen(function* () {
      const folder = mkdtempSync(join(tmpdir(), "effectmq-quic-"))
      yield* Effect.addFinalizer(() => Effect.sync(() => rmSync(folder, { recursive: true })))
      const file = join(folder, "authorities.pem")
      writeFileSync(file, fixture("authority.pem"))
      const { echoes, listener, peers, refuses } = yield* start({ clientAuthorities: { file }, clientCertificate: "required" })
      yield* echoes({ certificate: "client" })
      writeFileSync(file, `${fixture("authority.pem")}\n${fixture("revoking-authority.pem")}`)
      yield* listener.reloadCertificates
      yield* echoes({ certificate: "client" })
      expect(peers.map(({ closes }) => closes)).toEqual([0, 0])
      writeFileSync(file, fixture("revoking-authority.pem"))
      yield* listener.reloadCertificates
      yield* refuses({ certificate: "client" })
      expect(peers.map(({ closes }) => closes)).toEqual([1, 1])
    })
  )

  live(
    "does not start with a revocation list, or on a port that is taken",
    Effect.gen(function* () {
      const clientRevocations = { pem: fixture("revoked.crl.pem") }
      const revoking = yield* Effect.flip(start({ clientAuthorities, clientRevocations, clientCertificate: "required" }))
      expect(revoking.message).toContain("revocation lists")
      const taken = yield* Effect.flip(start({}, (yield* start()).port))
      expect([taken.reason, taken.message]).toEqual(["address-in-use", expect.stringContaining("cannot listen for quic")])
    })
  )

  live(
    "keeps no state for malformed datagrams",
    Effect.gen(function* () {
      const { connections, echoes, port } = yield* start()
      const udp = createSocket("udp4")
      const initial = [0xc0, 0, 0, 0, 1, 8]
      const samples = yield* Effect.promise(() => fc.sample(fc.uint8Array({ maxLength: 60 }), { numRuns: 60, seed: 1 }))
      for (const [index, bytes] of samples.entries()) {
        const padded = Buffer.concat([Buffer.from(index % 2 === 0 ? initial : []), bytes], 1200)
        for (const datagram of [bytes, padded])
          yield* Effect.callback((resume) => udp.send(datagram, port, "127.0.0.1", () => resume(Effect.void)))
      }
      udp.close()
      yield* echoes()
      expect(connections()).toBe(1)
    })
  )
})

describe.runIf(hasQuic)("QUIC's buffers", () => {
  const memoryBytesMax = 256 * 1024
  const budgeted = (
    name: string,
    body: (memory: AccountPool) => Effect.Effect<void, unknown, Scope | ConnectionLimits.ConnectionLimits | Meters>
  ) =>
    it.live(name, () =>
      Effect.flatMap(ConnectionLimits.ConnectionLimits, ({ memory }) => body(memory as AccountPool)).pipe(
        Effect.provide(
          Layer.provideMerge(ConnectionLimits.layer({ ...ConnectionLimits.defaultConnectionLimits, memoryBytesMax }), layerMemory)
        )
      )
    )

  budgeted("of paused connections fill half of the memory budget, and nothing is lost", (memory) =>
    Effect.gen(function* () {
      const { peers, port } = yield* start({}, 0, ({ connection }) => connection.pause(1))
      const sent = randomBytes(300_000)
      for (let count = 0; count < 3; count++) (yield* Effect.promise(() => quicClient(port))).write(sent)
      yield* until("half of the budget", () => peers.length === 3 && memory.bytes > memoryBytesMax / 2)
      for (const peer of peers) {
        peer.connection.resume(1)
        yield* until("all was read", () => peer.receivedBytes === sent.length)
        expect(peer.received().equals(sent)).toBe(true)
      }
      yield* until("all is given back", () => memory.bytes === 0)
      expect(memory.shortages).toBe(0)
    })
  )

  budgeted("count until they are acknowledged, and end a connection that has no room", (memory) =>
    Effect.gen(function* () {
      let [most, evictions] = [0, 0]
      const { peers, port } = yield* start({}, 0, (peer) => Object.assign(peer, { onEvicted: () => evictions++ }))
      const client = yield* Effect.promise(() => quicClient(port, { firstBytes: Buffer.alloc(1) }))
      yield* until("the stream", () => peers[0]?.chunks.length === 1)
      const [peer] = peers as [Peer]
      const record = memory.record.bind(memory)
      memory.record = (account, bytes) => {
        record(account, bytes)
        most = Math.max(most, memory.bytes)
      }
      peer.connection.write(Buffer.alloc(10_000))
      yield* until("acknowledged", () => client.received().length === 10_000 && memory.bytes === 0)
      expect(most).toBe(10_000)
      new MemoryAccount([memory]).take(memoryBytesMax)
      peer.connection.write(Buffer.alloc(10_000))
      yield* until("the end", () => peer.closes === 1 && client.closed())
      expect([evictions, memory.bytes]).toEqual([1, memoryBytesMax])
    })
  )
})

it("data behind a gap in a QUIC stream count although they cannot be read, and acknowledgements do not", () => {
  const budget = new AccountPool(() => 100_000)
  let evictions = 0
  const memory = new QuicMemory({ memory: new MemoryAccount([budget]), evicted: () => evictions++ }, [budget], () => 0)
  const receive = (count: number, bytes: number) => {
    for (let at = 0; at < count; at++) memory.admits(Buffer.alloc(bytes), false)
    return [memory.balance(), budget.bytes > 50_000, evictions]
  }
  expect(receive(10_000, 60)).toEqual([true, false, 0])
  expect(receive(60, 1350)).toEqual([true, true, 0])
  expect(receive(60, 1350)).toEqual([false, true, 1])
})

it.effect("a Network that knows only the four kinds of release 0.5 is never given QUIC", () =>
  Effect.gen(function* () {
    type Kinds = "tcp" | "tls" | "ws" | "wss"
    expectTypeOf<Connection["transport"] | BoundListener["kind"] | ListenError["kind"]>().toEqualTypeOf<Kinds>()
    const network: NetworkService = { listen: ({ kind }) => Effect.die(new Error(kind satisfies Kinds)) }
    const options = { kind: "quic", host: "127.0.0.1", port: 0, tls: serverTls, applicationProtocol: "mqtt" } as const
    const { message } = yield* Effect.flip(listenOn(network, options, makePeers(echo).acceptor))
    expect(message).toBe("cannot listen for quic on 127.0.0.1:0: this Network has no listenQuic")
  })
)

it("a Retry token holds for its address and connection id, for ten seconds", () => {
  const tokens = new RetryTokens()
  const [id, original] = [Buffer.from("new id"), Buffer.from("first id")]
  const token = tokens.issue("192.0.2.1", id, original, 1000)
  expect(tokens.originalIdOf(token, "192.0.2.1", id, 11_000)).toEqual(original)
  expect(tokens.originalIdOf(token, "192.0.2.1", id, 11_001)).toBeUndefined()
  expect(tokens.originalIdOf(token, "192.0.2.2", id, 1000)).toBeUndefined()
  expect(tokens.originalIdOf(token, "192.0.2.1", original, 1000)).toBeUndefined()
  expect(tokens.originalIdOf(token.subarray(0, -1), "192.0.2.1", id, 1000)).toBeUndefined()
  expect(new RetryTokens().originalIdOf(token, "192.0.2.1", id, 1000)).toBeUndefined()
})
