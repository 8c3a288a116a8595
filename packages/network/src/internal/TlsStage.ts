/**
 * The gate of TLS: handshake, client certificate.
 *
 * The sockets are accepted elsewhere (a PROXY header may come before the handshake) and handed to a `tls.Server` that listens
 * nowhere. A certificate that is presented must be good, also where none is required.
 */
import type { X509Certificate } from "node:crypto"
import type { Socket } from "node:net"
import { createServer, type SecureContextOptions, type Server, type TLSSocket } from "node:tls"
import type { PeerCertificate } from "../Connection.js"
import type { TlsOptions } from "../TlsOptions.js"
import { type Arrival, arrivalOfSocket, shareArrival } from "./AcceptGate.js"
import type { Stage } from "./ListenerServer.js"

/** A TLS socket knows the one below it; Node does not say so in its documentation, our tests do. */
const arrivalBelow = (socket: TLSSocket): Arrival | undefined => {
  const below = (socket as TLSSocket & { readonly _parent?: Socket })._parent
  return below === undefined ? undefined : arrivalOfSocket(below)
}

export const describeCertificate = (certificate: X509Certificate): PeerCertificate => {
  // Node gives no subject where it is empty.
  const names = (certificate.subject ?? "").split("\n")
  // `subject` escapes commas and the like. Several common names come as an array.
  const commonName = [certificate.toLegacyObject().subject?.CN].flat()[0]
  return { commonName, subject: names.join(","), fingerprint256: certificate.fingerprint256 }
}

export class TlsStage {
  private readonly server: Server

  /** @throws Error of OpenSSL when the certificates cannot be used */
  constructor(context: SecureContextOptions, options: TlsOptions, handshakeTimeoutMs: number, next: Stage) {
    const asks = options.clientCertificate ?? "none"
    this.server = createServer({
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
      const presented = asks === "none" ? undefined : socket.getPeerX509Certificate()
      const certificate = presented && describeCertificate(presented)
      // A session that TLS 1.3 resumes counts as authorized also where its client has never shown a certificate.
      const isGood = certificate === undefined ? asks !== "required" : socket.authorized
      if (asks !== "none" && !isGood) {
        const detail = certificate === undefined ? "none presented" : String(socket.authorizationError)
        arrival.gate.refuse(arrival, "client-certificate", detail)
        return
      }
      shareArrival(socket, arrival)
      arrival.certificate = certificate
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
    this.server.emit("connection", socket)
  }

  /** New handshakes use these from now on. @throws Error of OpenSSL when they cannot be used; the old ones stay then */
  replace(context: SecureContextOptions): void {
    this.server.setSecureContext(context)
  }
}
