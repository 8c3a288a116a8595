import { createPrivateKey, X509Certificate } from "node:crypto"
import { once } from "node:events"
import type { AddressInfo } from "node:net"
import { type ConnectionOptions, connect, createServer } from "node:tls"
import { inspect } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import { layerMemory } from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import { listen } from "@effectmq/network/listeners/Listener"
import { TicketSeedKeeper, TicketSeeds, ticketSeedLifeMs } from "@effectmq/network/listeners/tls/TicketSeeds"
import type { TlsOptions } from "@effectmq/network/listeners/tls/TlsOptions"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { readCertificates } from "../src/listeners/tls/Certificates.js"
import { resumptionOptions } from "../src/listeners/tls/resumptionOptions.js"
import { describeCertificate } from "../src/listeners/tls/TlsStage.js"
import { fixture } from "./support/Clients.js"
import { serverTls } from "./support/Harness.js"
import { echo, makePeers } from "./support/Peer.js"
import { threadsIfAsked } from "./support/Threads.js"

const services = Layer.provideMerge(threadsIfAsked, Layer.provideMerge(ConnectionLimits.layer(), layerMemory))
const noonMs = 20_000.5 * ticketSeedLifeMs

const identityOf = (name: string) => ({ cert: fixture(`${name}.pem`), key: fixture(`${name}.key.pem`) })
const trusting = (authority: string) =>
  ({ clientAuthorities: { pem: fixture(authority) }, clientCertificate: "required" }) as const

interface Visit {
  readonly isResumed: boolean
  readonly isServed: boolean
  readonly session: Buffer | undefined
}

/** A listener with its own seed keeper, as on another node. */
const start = (seeds: TicketSeedKeeper, tls: Partial<TlsOptions> = {}) =>
  Effect.gen(function* () {
    const { acceptor, peers } = makePeers(echo)
    const options = { kind: "tls", host: "127.0.0.1", port: 0, drainTimeoutMs: 50, tls: { ...serverTls, ...tls } } as const
    const { port, reloadCertificates } = yield* Effect.provideService(listen(options, acceptor), TicketSeeds, seeds)
    const visit = (client: ConnectionOptions, earlier?: Visit) =>
      Effect.callback<Visit>((resume) => {
        const seen = { isResumed: false, isServed: false, session: earlier?.session }
        const offered = earlier?.session && { session: earlier.session }
        const socket = connect({ port, host: "127.0.0.1", rejectUnauthorized: false, ...client, ...offered }, () => {
          seen.isResumed = socket.isSessionReused()
          socket.write("x")
        })
        socket.on("session", (session) => Object.assign(seen, { session }))
        socket.on("data", () => {
          seen.isServed = true
          socket.destroy()
        })
        socket.on("error", () => {}).on("close", () => resume(Effect.succeed(seen)))
      })
    return { peers, reloadCertificates, visit }
  })

/** A listener usually ends a refused connection before its ticket leaves. This server has the same ticket key, and lets the ticket leave. */
const ticketOfLenientServer = async (seeds: TicketSeedKeeper, tls: TlsOptions, client: ConnectionOptions): Promise<Buffer> => {
  const context = await readCertificates(tls)
  const options = {
    ...resumptionOptions(seeds.current(), context, tls),
    ...context,
    requestCert: true,
    rejectUnauthorized: false
  }
  const server = createServer(options, (socket) => socket.on("error", () => {}).resume()).listen(0, "127.0.0.1")
  await once(server, "listening")
  const { port } = server.address() as AddressInfo
  const socket = connect({ port, host: "127.0.0.1", rejectUnauthorized: false, ...client })
  try {
    const [session] = await once(socket.resume(), "session")
    return session as Buffer
  } finally {
    socket.destroy()
    server.close()
  }
}

const agreeing = (nowMs = () => noonMs): readonly [TicketSeedKeeper, TicketSeedKeeper] => {
  const [one, other] = [new TicketSeedKeeper(nowMs), new TicketSeedKeeper(nowMs)]
  one.offer(other.offer(one.current()))
  return [one, other]
}

describe.each(["TLSv1.2", "TLSv1.3"] as const)("a session of %s", (maxVersion) => {
  const sensor = { maxVersion, ...identityOf("client") }
  const trust = trusting("authority.pem")

  it.live("resumes with its identity on another node, once the nodes have the same seed", () =>
    Effect.gen(function* () {
      const [older, younger] = [new TicketSeedKeeper(() => noonMs), new TicketSeedKeeper(() => noonMs + 1)]
      const [first, second] = [yield* start(older, trust), yield* start(younger, trust)]
      const earlier = yield* first.visit(sensor)
      expect(yield* second.visit(sensor, earlier)).toMatchObject({ isResumed: false, isServed: true })
      younger.offer(older.current())
      yield* second.reloadCertificates
      expect(yield* second.visit({ maxVersion }, earlier)).toMatchObject({ isResumed: true, isServed: true })
      expect(second.peers[1]?.connection.peerCertificate).toEqual(first.peers[0]?.connection.peerCertificate)
    }).pipe(Effect.provide(services))
  )

  it.live("does not resume on a listener with other authorities, demands or keys", () =>
    Effect.gen(function* () {
      const [one, other] = agreeing()
      const earlier = yield* (yield* start(one, trust)).visit(sensor)
      const otherServer = { certificate: { pem: fixture("server2.pem") }, key: { pem: fixture("server2.key.pem") } }
      for (const [tls, isServed] of [
        [trusting("revoking-authority.pem"), false],
        [{ ...trust, clientCertificate: "optional" }, true],
        [{ ...trust, ...otherServer }, true]
      ] as const)
        expect(yield* (yield* start(other, tls)).visit(sensor, earlier)).toMatchObject({ isResumed: false, isServed })
    }).pipe(Effect.provide(services))
  )

  it.live("does not carry a certificate past another node's newer revocation list", () =>
    Effect.gen(function* () {
      const [one, other] = agreeing()
      const listing = (name: string) => ({ ...trusting("revoking-authority.pem"), clientRevocations: { pem: fixture(name) } })
      const revoked = { maxVersion, ...identityOf("revoked") }
      const earlier = yield* (yield* start(one, listing("revoked-none.crl.pem"))).visit(revoked)
      expect(earlier.isServed).toBe(true)
      const strict = yield* start(other, listing("revoked.crl.pem"))
      const refused = yield* strict.visit(revoked, earlier)
      expect(refused).toMatchObject({ isResumed: false, isServed: false })
      // The refused handshake may have issued a ticket too.
      expect((yield* strict.visit(revoked, refused)).isServed).toBe(false)
    }).pipe(Effect.provide(services))
  )

  it.live("keeps the verdict on an untrusted certificate", () =>
    Effect.gen(function* () {
      const seeds = new TicketSeedKeeper(() => noonMs)
      const stranger = { maxVersion, ...identityOf("stranger") }
      const session = yield* Effect.promise(() => ticketOfLenientServer(seeds, { ...serverTls, ...trust }, stranger))
      const { peers, visit } = yield* start(seeds, trust)
      expect(yield* visit(stranger, { isResumed: false, isServed: false, session })).toMatchObject({
        isResumed: true,
        isServed: false
      })
      expect(peers).toHaveLength(0)
    }).pipe(Effect.provide(services))
  )

  it.live("ends with the day of its seed, however often it was resumed", () =>
    Effect.gen(function* () {
      let nowMs = noonMs
      const { visit } = yield* start(new TicketSeedKeeper(() => nowMs))
      const resumed = yield* visit({ maxVersion }, yield* visit({ maxVersion }))
      expect(resumed.isResumed).toBe(true)
      nowMs += ticketSeedLifeMs / 2
      const renewed = yield* visit({ maxVersion }, resumed)
      expect(renewed).toMatchObject({ isResumed: false, isServed: true })
      expect((yield* visit({ maxVersion }, renewed)).isResumed).toBe(true)
    }).pipe(Effect.provide(services))
  )

  it.live("is refused once its certificate has expired", () =>
    Effect.gen(function* () {
      let nowMs = Date.parse(new X509Certificate(sensor.cert).validTo)
      const { visit } = yield* start(new TicketSeedKeeper(() => nowMs), trust)
      const resumed = yield* visit(sensor, yield* visit(sensor))
      expect(resumed).toMatchObject({ isResumed: true, isServed: true })
      nowMs += 1000
      expect(yield* visit(sensor, resumed)).toMatchObject({ isResumed: true, isServed: false })
    }).pipe(Effect.provide(services))
  )
})

describe("ticket seeds", () => {
  it("of the same moment converge, and those of another day are ignored", () => {
    const [one, other] = agreeing()
    const seed = one.current()
    expect(other.current()).toEqual(seed)
    for (const days of [-1, 1]) expect(one.offer({ createdAtMs: noonMs + days * ticketSeedLifeMs, secret: "0" })).toBe(seed)
  })

  it("yield no ticket key from an encrypted key file without its passphrase", () => {
    const seed = new TicketSeedKeeper().current()
    const key = createPrivateKey(fixture("server.key.pem"))
      .export({ type: "pkcs8", format: "pem", cipher: "aes-128-cbc", passphrase: "right" })
      .toString()
    const keysWith = (passphrase: string) => resumptionOptions(seed, { key, passphrase }, {}).ticketKeys
    expect(keysWith("right")).toEqual(keysWith("right"))
    expect(keysWith("guessed")).not.toEqual(keysWith("right"))
  })

  it("are not shown when their keeper is printed", () => {
    const keeper = new TicketSeedKeeper()
    const { secret } = keeper.current()
    expect(inspect(keeper, { showHidden: true, depth: 9 }) + JSON.stringify(keeper)).not.toContain(secret)
  })
})

it.each(["plain", "escaped", "multivalued", "unicode", "nameless"])("the common name of a %s subject is Node's", (name) => {
  const certificate = new X509Certificate(fixture(`subjects/${name}.pem`))
  expect(describeCertificate(certificate).commonName).toBe([certificate.toLegacyObject().subject.CN].flat()[0])
})
