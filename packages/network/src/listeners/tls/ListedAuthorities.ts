/**
 * Finds out which of a listener's authorities has signed a client's certificate. It relies on signatures and on the listener's own file alone,
 * because a client chooses the names and the further certificates that it sends, and a resumed session has none of those.
 */
import { hash, type KeyObject, X509Certificate } from "node:crypto"
import type { SecureContextOptions } from "node:tls"
import { certificatesIn } from "./core/X509Fields.js"

/** An authority keeps its id when its certificate is renewed with the same key. */
export const authorityIdOf = ({ publicKey }: X509Certificate): string =>
  hash("sha256", publicKey.export({ type: "spki", format: "der" }))

interface Authority {
  readonly certificate: X509Certificate
  readonly publicKey: KeyObject
  /** Its id and those of the listed authorities above it. All clients of the authority share the array. */
  ids?: ReadonlyArray<string>
}

export class ListedAuthorities {
  private readonly bySubject: ReadonlyMap<string, ReadonlyArray<Authority>>

  constructor({ ca }: SecureContextOptions) {
    const certificates = certificatesIn([ca ?? []].flat().join("\n")).map((der) => new X509Certificate(der))
    const authorities = certificates.map((certificate) => ({ certificate, publicKey: certificate.publicKey }))
    this.bySubject = Map.groupBy(authorities, ({ certificate }) => certificate.subject)
  }

  /** The ids of the authority that has signed the certificate and of those above it, or none if that authority is not listed. */
  idsOf(certificate: X509Certificate): ReadonlyArray<string> {
    const above = this.idsAbove(certificate)
    // A customer has the key of its authority, and can present that authority's own certificate, which the operator may have signed.
    return above.length > 0 && certificate.ca ? [authorityIdOf(certificate), ...above] : above
  }

  private idsAbove(certificate: X509Certificate): ReadonlyArray<string> {
    const issuer = this.issuerOf(certificate)
    if (issuer === undefined) return []
    if (issuer.ids !== undefined) return issuer.ids
    // A root signs itself, and two authorities may sign each other.
    const chain = new Set<Authority>()
    for (let next: Authority | undefined = issuer; next !== undefined && !chain.has(next); next = this.issuerOf(next.certificate))
      chain.add(next)
    issuer.ids = Array.from(chain, (authority) => authorityIdOf(authority.certificate))
    return issuer.ids
  }

  private issuerOf(certificate: X509Certificate): Authority | undefined {
    return this.bySubject.get(certificate.issuer)?.find(({ publicKey }) => certificate.verify(publicKey))
  }
}
