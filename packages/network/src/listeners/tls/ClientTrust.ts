/**
 * Finds the connected clients whose certificates a listener no longer accepts after its authorities or revocation lists have changed.
 * OpenSSL checks a certificate only during a handshake, and a stolen device never reconnects by itself.
 */
import { X509Certificate } from "node:crypto"
import type { SecureContextOptions } from "node:tls"
import type { PeerCertificate } from "../../connections/Connection.js"
import { certificateFieldsOf, certificatesIn, type IssuedAs, revocationListsIn } from "./core/X509Fields.js"

const chainsByCertificate = new WeakMap<PeerCertificate, ReadonlyArray<IssuedAs>>()

/** Records the certificates that the client has sent, as DER. */
export const rememberChain = (certificate: PeerCertificate, chain: ReadonlyArray<Buffer>): void => {
  const links = chain.map(certificateFieldsOf).map(({ issuer, serial }) => ({ issuer, serial }))
  chainsByCertificate.set(certificate, links)
}

/** The remembered chain as plain data, for a certificate that passes to another thread. */
export const chainOf = (certificate: PeerCertificate): ReadonlyArray<IssuedAs> | undefined => chainsByCertificate.get(certificate)

export const restoreChain = (certificate: PeerCertificate, chain: ReadonlyArray<IssuedAs>): void =>
  void chainsByCertificate.set(certificate, chain)

const pemOf = (value: SecureContextOptions["ca"]): string => [value ?? []].flat().join("\n")

interface Authority extends IssuedAs {
  readonly subject: string
  readonly publicKey: string
}

const authorityOf = (der: Buffer): Authority => ({
  ...certificateFieldsOf(der),
  publicKey: new X509Certificate(der).publicKey.export({ type: "spki", format: "der" }).toString("base64")
})

export class ClientTrust {
  private readonly serialsByIssuer = new Map<string, Set<string>>()
  private authorities: ReadonlyArray<Authority> = []
  /** The names of the authorities that the latest change has removed or revoked. */
  private withdrawn = new Set<string>()

  constructor(private context: SecureContextOptions) {}

  /** Returns whether the authorities or the lists have changed. */
  replace(context: SecureContextOptions): boolean {
    const before = this.context
    this.context = context
    if (pemOf(before.ca) === pemOf(context.ca) && pemOf(before.crl) === pemOf(context.crl)) return false
    this.serialsByIssuer.clear()
    for (const list of revocationListsIn(pemOf(context.crl))) {
      const serials = this.serialsByIssuer.getOrInsert(list.issuer, new Set())
      for (const serial of list.serials()) serials.add(serial)
    }
    const listed = certificatesIn(pemOf(context.ca)).map(authorityOf)
    const previous = certificatesIn(pemOf(before.ca)).map(authorityOf)
    this.authorities = listed.filter((authority) => !this.isListed(authority))
    // An authority falls with its issuer, which may fall with its own.
    for (let count = -1; count !== this.authorities.length;) {
      count = this.authorities.length
      const fallen = [...previous, ...listed].filter((one) => !this.authorities.some((kept) => isSameAuthority(kept, one)))
      this.withdrawn = new Set(fallen.map(({ subject }) => subject))
      this.authorities = this.authorities.filter(({ issuer }) => !this.withdrawn.has(issuer) || this.isAuthority(issuer))
    }
    return true
  }

  /** Whether the certificate or one of its issuers has been revoked or removed. */
  isRevoked(certificate: PeerCertificate | undefined): boolean {
    const chain = certificate && chainsByCertificate.get(certificate)
    return (
      chain?.some((link) => this.isListed(link) || (this.withdrawn.has(link.issuer) && !this.isAuthority(link.issuer))) === true
    )
  }

  /**
   * Whether only a new handshake can show that the certificate is still good. A resumed session has no intermediate certificates, and a
   * name does not tell an authority from its successor with another key.
   */
  isInDoubt(certificate: PeerCertificate | undefined): boolean {
    const chain = certificate && chainsByCertificate.get(certificate)
    if (chain === undefined) return false
    return chain.some(({ issuer }) => this.withdrawn.has(issuer)) || !chain.some(({ issuer }) => this.isAuthority(issuer))
  }

  private isListed({ issuer, serial }: IssuedAs): boolean {
    return this.serialsByIssuer.get(issuer)?.has(serial) === true
  }

  private isAuthority(name: string): boolean {
    return this.authorities.some(({ subject }) => subject === name)
  }
}

const isSameAuthority = (left: Authority, right: Authority): boolean =>
  left.subject === right.subject && left.publicKey === right.publicKey
