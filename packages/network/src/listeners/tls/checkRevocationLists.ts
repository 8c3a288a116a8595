/**
 * Finds the faults of revocation lists for which OpenSSL refuses good client certificates. It needs a current list of every authority in a
 * client's chain, including the root.
 */
import { verify, X509Certificate } from "node:crypto"
import { certificateFieldsOf, certificatesIn, type RevocationList, revocationListsIn } from "./core/X509Fields.js"

export interface RevocationListsReport {
  /** Each is a sentence without its full stop. */
  readonly problems: ReadonlyArray<string>
  /** When the first authority will have no current list, in wall-clock ms. */
  readonly expiresAtMs: number | undefined
}

/** RSA and ECDSA with SHA-2, and Ed25519. Lists with other signatures are left to the handshake. */
const digestByAlgorithm = new Map<string, string | null>([
  ["2a864886f70d01010b", "sha256"],
  ["2a864886f70d01010c", "sha384"],
  ["2a864886f70d01010d", "sha512"],
  ["2a8648ce3d040302", "sha256"],
  ["2a8648ce3d040303", "sha384"],
  ["2a8648ce3d040304", "sha512"],
  ["2b6570", null]
])

const isSignedBy = ({ algorithm, signature, signed }: RevocationList, { publicKey }: X509Certificate): boolean => {
  const digest = digestByAlgorithm.get(algorithm)
  if (digest === undefined) return true
  return (digest === null) === (publicKey.asymmetricKeyType === "ed25519") && verify(digest, signed, publicKey, signature)
}

export const checkRevocationLists = (authoritiesPem: string, listsPem: string, nowMs: number): RevocationListsReport => {
  const lists = revocationListsIn(listsPem)
  const problems: Array<string> = []
  let expiresAtMs = Number.POSITIVE_INFINITY
  for (const der of certificatesIn(authoritiesPem)) {
    const authority = new X509Certificate(der)
    if (Date.parse(authority.validTo) < nowMs) continue
    const name = `the authority "${authority.subject?.replaceAll("\n", ",")}"`
    const { subject } = certificateFieldsOf(der)
    const named = lists.filter(({ issuer }) => issuer === subject)
    const own = named.filter((list) => isSignedBy(list, authority))
    const begun = own.filter(({ validFromMs }) => validFromMs <= nowMs)
    const untilMs = Math.max(...begun.map((list) => list.expiresAtMs))
    if (named.length === 0) problems.push(`there is no revocation list of ${name}`)
    else if (own.length === 0) problems.push(`the revocation list of ${name} is signed with another key`)
    else if (begun.length === 0) problems.push(`the revocation list of ${name} is not valid yet`)
    else if (untilMs <= nowMs) problems.push(`the revocation list of ${name} expired at ${new Date(untilMs).toISOString()}`)
    else expiresAtMs = Math.min(expiresAtMs, untilMs)
  }
  return { problems, expiresAtMs: Number.isFinite(expiresAtMs) ? expiresAtMs : undefined }
}
