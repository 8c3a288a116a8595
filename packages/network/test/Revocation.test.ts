import { afterAll, expect, it } from "@effect/vitest"
import { Meters } from "@effectmq/metrics/Meters"
import { layerMemory } from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import { listen } from "@effectmq/network/listeners/Listener"
import { parseProxyHeader } from "@effectmq/network/listeners/proxy/core/ProxyHeader"
import { checkRevocationLists } from "@effectmq/network/listeners/tls/checkRevocationLists"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { type Issued, makeAuthorities } from "./support/Authority.js"
import { tcpClient, tlsClient } from "./support/Clients.js"
import { serverTls } from "./support/Harness.js"
import { echo, makePeers } from "./support/Peer.js"
import { threadsIfAsked } from "./support/Threads.js"
import { until } from "./support/until.js"

const { authority, issue, remove, revocationList, write } = makeAuthorities()
afterAll(remove)

const [root, other] = [authority("Root"), authority("Other")]
const issuing = authority("Issuing", root)
const clients = { meter: issue("/CN=meter", issuing), pump: issue("/CN=pump", issuing), guest: issue("/CN=guest", other) }
const pemOf = (...all: ReadonlyArray<Issued>) => all.map(({ cert }) => cert).join("")
const [ofRoot, ofIssuing, ofOther] = [root, issuing, other].map((one) => revocationList(one))
const at = { host: "127.0.0.1", port: 0, drainTimeoutMs: 50 }
const services = Layer.provideMerge(threadsIfAsked, Layer.provideMerge(ConnectionLimits.layer(), layerMemory))

const start = (authorities: string, lists: string) =>
  Effect.gen(function* () {
    const { acceptor, peers } = makePeers(echo)
    const files = { clientAuthorities: { file: write("ca", authorities) }, clientRevocations: { file: write("crl", lists) } }
    const tls = { ...serverTls, ...files, clientCertificate: "required", reloadCheckIntervalMs: 0 } as const
    return { peers, listener: yield* listen({ kind: "tls", ...at, tls }, acceptor) }
  })

const connect = (port: number, client: Issued) =>
  Effect.promise(() =>
    tlsClient(port, { cert: client === clients.guest ? client.cert : pemOf(client, issuing), key: client.key })
  )

const complete = ofRoot + ofIssuing + ofOther
const withoutIssuing = revocationList(root, [issuing]) + ofIssuing + ofOther

it.live.each([
  ["a revoked client", [root, other], [root, other], ofRoot + revocationList(issuing, [clients.meter]) + ofOther, ["meter"]],
  ["a revoked issuer that the clients send", [root, other], [root, other], withoutIssuing, ["meter", "pump"]],
  ["a revoked issuer in the file", [root, issuing, other], [root, issuing, other], withoutIssuing, ["meter", "pump"]],
  ["a removed root", [root, issuing, other], [issuing, other], complete, ["meter", "pump"]],
  ["a removed authority", [root, other], [root], complete, ["guest"]]
] as const)("%s ends only the connections that depend on it", ([, before, after, lists, ended]) =>
  Effect.gen(function* () {
    const { listener, peers } = yield* start(pemOf(...before), complete)
    for (const client of Object.values(clients)) yield* connect(listener.port, client)
    yield* until("accepted", () => peers.length === 3)
    write("ca", pemOf(...after))
    write("crl", lists)
    yield* listener.reloadCertificates
    yield* until("ended", () => listener.connections() === 3 - ended.length)
    const closed = peers.filter(({ closeReason }) => closeReason !== undefined)
    expect(closed.map(({ closeReason, connection }) => [connection.peerCertificate?.commonName, closeReason])).toEqual(
      ended.map((name) => [name, "certificate-revoked"])
    )
  }).pipe(Effect.provide(services))
)

it.live.each([
  ["there is no revocation list", ofIssuing],
  ["expired at 2001-01-01T00:00:00", ofIssuing + revocationList(root, [], ["20000101000000Z", "20010101000000Z"])],
  ["is not valid yet", ofIssuing + revocationList(root, [], ["20900101000000Z", "20910101000000Z"])],
  ["is signed with another key", ofIssuing + revocationList(authority("Root"))]
])("names a faulty list, for which a good client is refused: %s", ([problem, lists]) =>
  Effect.gen(function* () {
    const { problems } = checkRevocationLists(pemOf(root, issuing), lists, Date.now())
    expect(problems).toEqual([expect.stringContaining(problem)])
    expect(problems[0]).toContain("CN=Root")
    yield* connect((yield* start(pemOf(root, issuing), lists)).listener.port, clients.meter)
    const meters = yield* Meters
    yield* until("refused", () => meters.snapshot().get('effectmq_connections_refused_total{reason="revocation-list"}') === 1)
  }).pipe(Effect.provide(services))
)

it("reports when sound lists expire, also from a file with a byte order mark and CRLF", () => {
  const lists = `\ufeff${ofRoot}${revocationList(issuing, [], ["20000101000000Z", "20900101000000Z"])}`.replaceAll("\n", "\r\n")
  const { expiresAtMs = 0, problems } = checkRevocationLists(pemOf(root, issuing), lists, Date.now())
  expect([problems, Math.round((expiresAtMs - Date.now()) / 86_400_000)]).toEqual([[], 7])
})

const tlv = (type: number, value: Buffer) => Buffer.concat([Buffer.from([type, 0, value.length]), value])

const proxyHeader = (flags: number, verify: number, name = Buffer.from("mètre")) => {
  const ssl = Buffer.concat([Buffer.from([flags, 0, 0, 0, verify]), tlv(0x21, Buffer.from("TLSv1.3")), tlv(0x22, name)])
  const rest = Buffer.concat([Buffer.from("c0000201c000020204d2075b", "hex"), tlv(0x01, Buffer.from("mqtt")), tlv(0x20, ssl)])
  return Buffer.concat([Buffer.from("0d0a0d0a000d0a515549540a211100", "hex"), Buffer.from([rest.length]), rest])
}

it.each([
  ["was not verified", proxyHeader(7, 1)],
  ["was not presented", proxyHeader(1, 0)],
  ["has a name that is no text", proxyHeader(7, 0, Buffer.from([0xff]))]
])("a PROXY header names no certificate that %s", (_, bytes) => {
  expect(parseProxyHeader(bytes)).toEqual({ kind: "header", length: bytes.length, source: { address: "192.0.2.1", port: 1234 } })
})

it.live.each([
  [true, "mètre"],
  [false, undefined]
] as const)("with namesCertificates %s, a trusted proxy's certificate is %s", ([namesCertificates, name]) =>
  Effect.gen(function* () {
    const { acceptor, peers } = makePeers(echo)
    const proxyProtocol = { mode: "required", trustedAddresses: ["127.0.0.1"], namesCertificates } as const
    const { port } = yield* listen({ kind: "tcp", ...at, proxyProtocol }, acceptor)
    const client = yield* Effect.promise(() => tcpClient(port))
    client.write(proxyHeader(5, 0))
    yield* until("accepted", () => peers.length === 1)
    expect(peers[0]?.connection.peerCertificate?.commonName).toBe(name)
  }).pipe(Effect.provide(services))
)
