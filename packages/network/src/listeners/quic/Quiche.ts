/**
 * Loads and configures quiche, the QUIC library in the optional package `@matrixai/quic-linux-x64`.
 *
 * The binding is used directly: the server of `@matrixai/quic` around it costs several promises and events for each packet.
 */
import { Buffer } from "node:buffer"
import { createPrivateKey } from "node:crypto"
import { createRequire } from "node:module"
import type { SecureContextOptions } from "node:tls"
import type { TlsOptions } from "../tls/TlsOptions.js"
import type { Config, Quiche, QuicheConnection } from "./Binding.js"

const quicPackage = "@matrixai/quic-linux-x64"

export const connectionIdBytes = 20
/** Fits the usual tunnels without discovering the path's MTU. */
export const datagramBytesMax = 1350
const idleTimeoutMs = 120_000
/** The upper limit keeps a client in the tables of address translators. */
const pingAfterMsMax = 30_000
const pingAfterMsMin = 250
/** What a peer may send ahead of the reader, at first and at most. */
const windowBytes = 256 * 1024
export const windowBytesMax = 1024 * 1024
/** Of one client over the life of its connection: quiche keeps a path for each connection id that the peer may issue, and frees none. */
const addressesMax = 128

/** A silent peer is pinged well within the idle timeout, which is the lower of both sides' values (RFC 9000, 10.1). */
export const pingAfterMsOf = (quic: QuicheConnection): number =>
  Math.min(pingAfterMsMax, Math.max(pingAfterMsMin, (quic.stats().peerMaxIdleTimeout || idleTimeoutMs) / 3))

/** Packets of the handshake have one. */
export const isLongHeader = (datagram: Uint8Array): boolean => ((datagram[0] ?? 0) & 0x80) !== 0

/** @throws Error that names the package */
export const loadQuiche = (): Quiche => {
  try {
    return createRequire(import.meta.url)(quicPackage) as Quiche
  } catch (cause) {
    const reason = (cause as Error).message.split("\n")[0]
    throw new Error(`QUIC needs Linux on x64 and the optional package ${quicPackage}, which did not load: ${reason}`, { cause })
  }
}

/** The transport parameters of both sides: one stream, opened by the client. */
export const withTransport = (config: Config, applicationProtocol: string): Config => {
  config.setApplicationProtos([applicationProtocol])
  config.setMaxIdleTimeout(idleTimeoutMs)
  config.setMaxSendUdpPayloadSize(datagramBytesMax)
  config.setInitialMaxStreamsBidi(1)
  config.setInitialMaxData(windowBytes)
  config.setInitialMaxStreamDataBidiLocal(windowBytes)
  config.setInitialMaxStreamDataBidiRemote(windowBytes)
  config.setMaxStreamWindow(windowBytesMax)
  config.setMaxConnectionWindow(windowBytesMax)
  config.setActiveConnectionIdLimit(addressesMax)
  config.setDisableActiveMigration(false)
  return config
}

/** `certificates` is what `readCertificates` returned. @throws Error when they cannot be used */
export const serverConfig = (
  quiche: Quiche,
  certificates: SecureContextOptions,
  { clientCertificate = "none" }: TlsOptions,
  applicationProtocol: string
): Config => {
  const { ca, cert, crl, key, passphrase } = certificates
  const asks = clientCertificate !== "none"
  if (asks && crl !== undefined) throw new Error("QUIC cannot check client certificates against revocation lists")
  const plainKey = createPrivateKey({ key: key as string, ...(passphrase === undefined ? {} : { passphrase }) })
  const config = quiche.Config.withBoringSslCtx(
    asks,
    false,
    asks ? Buffer.from(ca as string) : undefined,
    [Buffer.from(plainKey.export({ type: "pkcs8", format: "pem" }))],
    [Buffer.from(cert as string)]
  )
  // Replaces "a certificate is required" by "a certificate that is presented must be valid".
  if (clientCertificate === "optional") config.verifyPeer(true)
  return withTransport(config, applicationProtocol)
}
