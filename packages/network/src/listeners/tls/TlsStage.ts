/**
 * The gate of TLS: handshake, client certificate.
 *
 * The sockets are accepted elsewhere (a PROXY header may come before the handshake) and handed to a `tls.Server` that listens
 * nowhere. A certificate that is presented must be good, also where none is required. `resumptionOptions` says which sessions resume.
 */
import type { X509Certificate } from "node:crypto"
import type { Socket } from "node:net"
import { createServer, type SecureContextOptions, type Server, TLSSocket } from "node:tls"
import type { TicketSeed } from "@effectmq/schemas/rpc/TicketRpcs"
import { type Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { PeerCertificate } from "../../connections/Connection.js"
import { TicketSeedKeeper } from "./TicketSeeds.js"
import { type Arrival, arrivalOfSocket, shareArrival, type Stage } from "../AcceptGate.js"
import { rememberChain } from "./ClientTrust.js"
import { HandshakeLine } from "./HandshakeLine.js"
import { ListedAuthorities } from "./ListedAuthorities.js"
import { type HandshakeOptions, resumptionOptions } from "./resumptionOptions.js"

/** A TLS socket knows the one below it; Node does not say so in its documentation, our tests do. */
const arrivalBelow = (socket: TLSSocket): Arrival | undefined => {
  const below = (socket as TLSSocket & { readonly _parent?: Socket })._parent
  return below === undefined ? undefined : arrivalOfSocket(below)
}

/** A subject of printable ASCII without an escape (a backslash) and without a multi-valued name (a plus) holds its values as they are. */
const verbatimSubject = /^[\n -*,-[\]-~]*$/

export const describeCertificate = (certificate: X509Certificate): PeerCertificate => {
  // Node gives no subject where it is empty.
  const subject = certificate.subject ?? ""
  const names = subject.split("\n")
  // `toLegacyObject` costs a tenth of a handshake. It gives several common names as an array.
  const commonName = verbatimSubject.test(subject)
    ? names.find((name) => name.startsWith("CN="))?.slice("CN=".length)
    : [certificate.toLegacyObject().subject?.CN].flat()[0]
  const { fingerprint256, subjectAltName: alternativeNames } = certificate
  return { commonName, subject: names.join(","), fingerprint256, ...(alternativeNames !== undefined && { alternativeNames }) }
}

/** A client may send any number of certificates. If a chain is longer, its client is verified again after each change of trust. */
const chainLengthMax = 6

/** Describes the verified certificate of one of our own listeners, whose `ClientTrust` can revoke it later. */
export const acceptCertificate = (
  leaf: X509Certificate,
  issuers: Iterable<X509Certificate>,
  authorities: ListedAuthorities
): PeerCertificate => {
  const described = { ...describeCertificate(leaf), authorityIds: authorities.idsOf(leaf) }
  const chain = [leaf, ...Iterator.from(issuers).take(chainLengthMax)]
  rememberChain(
    described,
    chain.map(({ raw }) => raw)
  )
  return described
}

function* issuersOf({ issuerCertificate: issuer }: X509Certificate): Generator<X509Certificate> {
  if (issuer === undefined) return
  yield issuer
  yield* issuersOf(issuer)
}

/** With these errors of OpenSSL, the listener's revocation lists are at fault and not the client. */
const isListProblem = (problem: string): boolean => problem.includes("CRL")

/** Why a presented certificate is refused. The verdict of a resumed session is that of its first handshake, so it may have expired since. */
const problemOf = (socket: TLSSocket, certificate: X509Certificate, nowMs: number): string | undefined => {
  if (!socket.authorized) return String(socket.authorizationError)
  return socket.isSessionReused() && Date.parse(certificate.validTo) < nowMs ? "CERT_HAS_EXPIRED" : undefined
}

/** The client certificate that another TLS server has verified, if the stream is such a socket. */
export const verifiedCertificateOf = (stream: object): PeerCertificate | undefined => {
  if (!(stream instanceof TLSSocket)) return undefined
  const presented = stream.getPeerX509Certificate()
  return presented !== undefined && problemOf(stream, presented, Date.now()) === undefined
    ? describeCertificate(presented)
    : undefined
}

export type SeedSource = Pick<TicketSeedKeeper, "current" | "nowMs">

export class TlsStage {
  private readonly server: Server
  #context: SecureContextOptions
  #authorities: ListedAuthorities
  #seed: TicketSeed
  private readonly line: HandshakeLine

  /** @throws Error of OpenSSL when the certificates cannot be used */
  constructor(
    context: SecureContextOptions,
    private readonly options: HandshakeOptions,
    handshakeTimeoutMs: number,
    next: Stage,
    private readonly seeds: SeedSource = new TicketSeedKeeper(),
    budget: Budget = noBudget
  ) {
    this.line = new HandshakeLine(budget, (socket) => {
      if (this.seeds.current() !== this.#seed) this.replace(this.#context)
      this.server.emit("connection", socket)
    })
    const asks = options.clientCertificate ?? "none"
    this.#context = context
    this.#authorities = new ListedAuthorities(context)
    this.#seed = seeds.current()
    this.server = createServer({
      ...resumptionOptions(this.#seed, context, options),
      ...context,
      ...(options.applicationProtocols && { ALPNProtocols: [...options.applicationProtocols] }),
      requestCert: asks !== "none",
      // Checked below, to tell a missing certificate from a bad one.
      rejectUnauthorized: false,
      handshakeTimeout: handshakeTimeoutMs
    })
    this.server.on("secureConnection", (socket) => {
      const arrival = arrivalBelow(socket)
      if (arrival === undefined) {
        socket.destroy()
        return
      }
      this.line.finished(arrival)
      const presented = asks === "none" ? undefined : socket.getPeerX509Certificate()
      // A session that TLS 1.3 resumes counts as authorized also where its client has never shown a certificate.
      const ifMissing = asks === "required" ? "none presented" : undefined
      const problem = presented === undefined ? ifMissing : problemOf(socket, presented, seeds.nowMs())
      if (problem !== undefined) {
        if (!isListProblem(problem)) arrival.gate.refuse(arrival, "client-certificate", problem)
        else arrival.gate.refuse(arrival, "revocation-list", `${problem}: every authority in the chain needs a current list`)
        return
      }
      shareArrival(socket, arrival)
      // Behind a proxy that has named the client's certificate, the presented one is the proxy's own.
      arrival.certificate ??= presented && acceptCertificate(presented, issuersOf(presented), this.#authorities)
      next(socket, arrival)
    })
    this.server.on("tlsClientError", (error, socket) => {
      const arrival = arrivalBelow(socket)
      if (arrival === undefined) socket.destroy()
      else arrival.gate.refuse(arrival, "tls-handshake", error.message)
    })
  }

  readonly stage: Stage = (socket, arrival) => {
    arrival.gate.wait(arrival)
    this.line.enter(socket, arrival)
  }

  /** New handshakes use these from now on. @throws Error of OpenSSL when they cannot be used; the old ones stay then */
  replace(context: SecureContextOptions): void {
    const seed = this.seeds.current()
    const authorities = context === this.#context ? this.#authorities : new ListedAuthorities(context)
    // `setTicketKeys` would let a handshake that is under way exchange a ticket of the former key for one of the new key.
    this.server.setSecureContext({ ...resumptionOptions(seed, context, this.options), ...context })
    this.#context = context
    this.#authorities = authorities
    this.#seed = seed
  }
}
