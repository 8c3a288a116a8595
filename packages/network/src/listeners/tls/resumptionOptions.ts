/**
 * The options with which a TLS server issues and accepts session tickets.
 *
 * A resumed handshake verifies no certificate: it takes the client's certificate and the verdict on it from the ticket. So the ticket key is
 * derived from everything that the verdict depends on. A listener with other authorities, revocation lists or demands cannot read the ticket,
 * and makes a full handshake.
 */
import { createHash, hkdfSync } from "node:crypto"
import type { SecureContextOptions } from "node:tls"
import type { TicketSeed } from "@effectmq/schemas/rpc/TicketRpcs"
import { ticketSeedLifeMs } from "./TicketSeeds.js"
import type { TlsOptions } from "./TlsOptions.js"

/** Node's layout: the key's name, the HMAC key and the AES key. */
const ticketKeysBytes = 48

/** The options of a listener that are not part of its secure context. */
export type HandshakeOptions = Pick<TlsOptions, "applicationProtocols" | "clientCertificate">

export const resumptionOptions = (
  seed: TicketSeed,
  context: SecureContextOptions,
  options: HandshakeOptions
): SecureContextOptions => {
  const { ca, cert, crl, key, minVersion, passphrase } = context
  const { applicationProtocols = [], clientCertificate = "none" } = options
  // The file of an encrypted key is no secret without its passphrase.
  const trust = JSON.stringify([key, passphrase, cert, ca, crl, minVersion, clientCertificate, applicationProtocols])
  const salt = createHash("sha256").update(trust).digest()
  return {
    ticketKeys: Buffer.from(hkdfSync("sha256", seed.secret, salt, "effectmq session tickets 1", ticketKeysBytes)),
    sessionTimeout: ticketSeedLifeMs / 1000,
    // Node's default is a hash of the command line, which differs between nodes.
    sessionIdContext: "effectmq"
  }
}
