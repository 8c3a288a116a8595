/**
 * One UDP port that speaks QUIC: finds each packet's connection by its id, validates new addresses, and passes connections through the
 * same gate as sockets.
 *
 * A connection is found by id and never by address, so it survives a change of the client's address (RFC 9000, 9). Limits and access
 * rules keep the address of the handshake.
 */
import { Buffer } from "node:buffer"
import { randomBytes, X509Certificate } from "node:crypto"
import { createSocket, type Socket as UdpSocket } from "node:dgram"
import { lookup } from "node:dns"
import { type AddressInfo, isIP, isIPv6 } from "node:net"
import type { SecureContextOptions } from "node:tls"
import type { QuicListenOptions } from "../ListenOptions.js"
import { type AcceptGate, type Arrival, arrivalOfSocket } from "../AcceptGate.js"
import { type ConnectionHome, scanIntervalMs } from "../../connections/ConnectionHome.js"
import { listenedTime } from "../../connections/listenedTime.js"
import type { PortServer } from "../ListenerServer.js"
import { carrySocket } from "../../sockets/SocketCarrier.js"
import { ListedAuthorities } from "../tls/ListedAuthorities.js"
import { acceptCertificate } from "../tls/TlsStage.js"
import type { Config, Header, Host } from "./Binding.js"
import { connectionIdBytes, datagramBytesMax, isLongHeader, loadQuiche, serverConfig } from "./Quiche.js"
import { QuicMemory } from "./QuicMemory.js"
import { QuicStream } from "./QuicStream.js"
import { refusalPacket } from "./refusalPacket.js"
import { RetryTokens } from "./RetryTokens.js"

/** The system lowers it to `net.core.rmem_max`. */
const socketBufferBytes = 8 * 1024 * 1024
/** A client needs an unused id to move to another network on purpose. */
const idsPerConnection = 3

const keyOf = (id: Uint8Array): string => Buffer.from(id).toString("latin1")

/** Node would resolve the address of every datagram in a later tick. */
export const udpSocket = (host: string): UdpSocket =>
  createSocket({
    type: isIPv6(host) ? "udp6" : "udp4",
    lookup: (name, options, done) => (isIP(name) === 0 ? lookup(name, options, done) : done(null, name, isIP(name)))
  })

export class QuicServer implements PortServer {
  private readonly quiche = loadQuiche()
  private readonly udp: UdpSocket
  private readonly streamsById = new Map<string, QuicStream>()
  private readonly idsByStream = new Map<QuicStream, Set<string>>()
  private readonly tokens = new RetryTokens()
  private scanTimer: NodeJS.Timeout | undefined
  private authorities: ListedAuthorities
  private config: Config
  private local: Host = { host: "", port: 0 }

  /** @throws Error when the package does not load or the certificates cannot be used */
  constructor(
    private readonly options: QuicListenOptions,
    certificates: SecureContextOptions,
    private readonly gate: AcceptGate,
    readonly home: ConnectionHome,
    private readonly nowMs: () => number,
    private readonly onAcceptError: (error: Error) => void
  ) {
    this.config = serverConfig(this.quiche, certificates, options.tls, options.applicationProtocol)
    this.authorities = new ListedAuthorities(certificates)
    this.udp = udpSocket(options.host)
  }

  /** New handshakes use these from now on. @throws Error when they cannot be used; the old ones stay then */
  replace(certificates: SecureContextOptions): void {
    this.config = serverConfig(this.quiche, certificates, this.options.tls, this.options.applicationProtocol)
    this.authorities = new ListedAuthorities(certificates)
  }

  begin(done: (error: NodeJS.ErrnoException | undefined) => void): void {
    const { udp } = this
    const failed = (error: NodeJS.ErrnoException): void => {
      udp.close()
      done(error)
    }
    udp.once("error", failed)
    // Processes that shared the port would each get some packets of every connection.
    udp.bind({ address: this.options.host, port: this.options.port, exclusive: true }, () => {
      udp.off("error", failed).on("error", this.onAcceptError)
      udp.on("message", (datagram, { address, port }) => this.onDatagram(datagram, { host: address, port }))
      try {
        udp.setRecvBufferSize(socketBufferBytes)
      } catch {
        // Some systems refuse instead of lowering it.
      }
      this.local = { host: udp.address().address, port: udp.address().port }
      const listenedMs = listenedTime(this.nowMs)
      const scan = () => {
        const now = listenedMs()
        this.gate.scan(now)
        this.home.scan(now)
      }
      this.scanTimer = setInterval(scan, scanIntervalMs).unref()
      done(undefined)
    })
  }

  boundAddress(): AddressInfo {
    return this.udp.address()
  }

  /** The port stays open: the connections that are still ending need it. */
  stopAccepting(): void {
    this.gate.shutDown()
    this.home.beginShutdown()
  }

  finish(): void {
    clearInterval(this.scanTimer)
    this.home.destroyAll()
    for (const stream of this.idsByStream.keys()) stream.destroy()
    this.udp.close()
  }

  private onDatagram(datagram: Buffer, from: Host): void {
    const isLong = isLongHeader(datagram)
    const idAt = isLong ? 6 : 1
    const known = this.streamsById.get(datagram.toString("latin1", idAt, idAt + connectionIdBytes))
    if (known !== undefined) known.receive(datagram, from)
    // RFC 9000, 14.1: no answer is larger than what asked for it.
    else if (isLong && datagram.length >= this.quiche.MIN_CLIENT_INITIAL_LEN && from.port !== 0) {
      try {
        this.onFirstPacket(this.quiche.Header.fromSlice(datagram, connectionIdBytes), datagram, from)
      } catch {
        // Not QUIC.
      }
    }
  }

  private onFirstPacket({ dcid, scid, token, ty, version }: Header, datagram: Buffer, from: Host): void {
    const { quiche } = this
    const answer = (write: (bytes: Buffer) => number) => {
      const bytes = Buffer.allocUnsafe(datagramBytesMax)
      this.udp.send(bytes, 0, write(bytes), from.port, from.host)
    }
    if (!quiche.versionIsSupported(version)) {
      if (version !== 0) answer((bytes) => quiche.negotiateVersion(scid, dcid, bytes))
      return
    }
    if (ty !== quiche.Type.Initial) return
    const originalId = token && this.tokens.originalIdOf(token, from.host, dcid, this.nowMs())
    if (originalId === undefined) {
      const id = randomBytes(connectionIdBytes)
      answer((bytes) => quiche.retry(scid, dcid, id, this.tokens.issue(from.host, id, dcid, this.nowMs()), version, bytes))
      return
    }
    const stream = this.gate.admit(from.host, () => {
      const quic = quiche.Connection.accept(dcid, originalId, this.local, from, this.config)
      return new QuicStream(quic, this.udp, this.local, from, this)
    })
    if (stream === undefined) {
      this.udp.send(refusalPacket(scid, dcid), from.port, from.host)
      return
    }
    const ids = new Set([keyOf(dcid)])
    this.idsByStream.set(stream, ids)
    this.streamsById.set(keyOf(dcid), stream)
    stream.on("close", () => {
      for (const id of ids) this.streamsById.delete(id)
      this.idsByStream.delete(stream)
    })
    stream.receive(datagram, from)
  }

  onProgress(stream: QuicStream): void {
    const arrival = arrivalOfSocket(stream) as Arrival
    if (arrival.arriving) this.continueHandshake(stream, arrival)
    if (!arrival.arriving && !stream.destroyed) this.renewIds(stream)
  }

  private continueHandshake(stream: QuicStream, arrival: Arrival): void {
    if (stream.quic.isEstablished()) {
      const [leaf, ...issuers] = stream.quic.peerCertChain() ?? []
      if (leaf === undefined && this.options.tls.clientCertificate === "required") {
        this.gate.refuse(arrival, "client-certificate", "none presented")
        return
      }
      this.gate.arrived(arrival)
      const parse = (der: Uint8Array) => new X509Certificate(der)
      const certificate = leaf && acceptCertificate(parse(leaf), issuers.values().map(parse), this.authorities)
      const { budget } = carrySocket(this.home, stream, arrival, certificate)
      stream.memory = new QuicMemory(budget, this.home.memoryPools, () =>
        Math.max(0, ...stream.quic.pathStats().map(({ cwnd }) => cwnd))
      )
      return
    }
    const failure = stream.failure()
    if (failure !== undefined) this.gate.refuse(arrival, "tls-handshake", failure)
  }

  private renewIds(stream: QuicStream): void {
    const { quic } = stream
    const ids = this.idsByStream.get(stream) as Set<string>
    // quiche queues them without a limit.
    while (quic.pathEventNext() !== null);
    for (let retired = quic.retiredScidNext(); retired !== null; retired = quic.retiredScidNext()) {
      ids.delete(keyOf(retired))
      this.streamsById.delete(keyOf(retired))
    }
    while (ids.size < idsPerConnection && quic.sourceCidsLeft() > 0) {
      const id = randomBytes(connectionIdBytes)
      const resetToken = BigInt(`0x${randomBytes(16).toString("hex")}`)
      quic.newSourceCid(id, resetToken, false)
      ids.add(keyOf(id))
      this.streamsById.set(keyOf(id), stream)
    }
  }
}
