/**
 * Reads the PEM files of a TLS listener: the one place in this package that touches files.
 */
import { createPrivateKey, X509Certificate } from "node:crypto"
import { readFile, stat } from "node:fs/promises"
import { createSecureContext, type SecureContextOptions } from "node:tls"
import { containsSecret } from "@effectmq/schemas/config/Redaction"
import { checkRevocationLists, type RevocationListsReport } from "./checkRevocationLists.js"
import type { PemSource, TlsOptions } from "./TlsOptions.js"

const pemText = async (source: PemSource): Promise<string> => {
  if ("pem" in source) return source.pem
  // The error of `readFile` would quote the key.
  if (containsSecret(source.file)) throw new Error("a private key was given in place of the name of a file")
  return readFile(source.file, "utf8")
}

const sourcesOf = (options: TlsOptions): ReadonlyArray<PemSource> =>
  [options.certificate, options.key, options.clientAuthorities, options.clientRevocations].filter(
    (source) => source !== undefined
  )

const nameOf = (source: PemSource): string => ("pem" in source ? "given" : source.file)

const judged = <A>(what: string, source: PemSource, read: () => A): A => {
  try {
    return read()
  } catch (cause) {
    throw new Error(`the ${what} ${nameOf(source)} cannot be used: ${(cause as Error).message}`, { cause })
  }
}

/** Node reads one list of each text. */
const listsOf = (pem: string): Array<string> => {
  const lists = pem.match(/-----BEGIN X509 CRL-----[^-]+-----END X509 CRL-----/g)
  return lists === null ? [pem] : [...lists]
}

/** Rejects with an error that names the file. */
export const readCertificates = async (options: TlsOptions): Promise<SecureContextOptions> => {
  const { certificate, clientAuthorities, clientRevocations, keyPassphrase } = options
  const [cert, key, ca, revocations] = await Promise.all([
    pemText(certificate),
    pemText(options.key),
    clientAuthorities && pemText(clientAuthorities),
    clientRevocations && pemText(clientRevocations)
  ])
  const first = judged("certificate", certificate, () => new X509Certificate(cert))
  const secret = judged("key", options.key, () => {
    if (keyPassphrase === undefined && key.includes("ENCRYPTED")) throw new Error("it is encrypted, and no passphrase is set")
    return createPrivateKey({ key, ...(keyPassphrase === undefined ? {} : { passphrase: keyPassphrase }) })
  })
  if (!first.checkPrivateKey(secret))
    throw new Error(`the key ${nameOf(options.key)} does not match the certificate ${nameOf(certificate)}`)
  if (ca !== undefined && clientAuthorities !== undefined) judged("authority", clientAuthorities, () => new X509Certificate(ca))
  const crl = revocations === undefined ? undefined : listsOf(revocations)
  if (crl !== undefined && clientRevocations !== undefined) {
    judged("revocation list", clientRevocations, () => createSecureContext({ crl }))
  }
  return {
    cert,
    key,
    ...(crl === undefined ? {} : { crl }),
    ...(ca === undefined ? {} : { ca }),
    ...(options.keyPassphrase === undefined ? {} : { passphrase: options.keyPassphrase }),
    minVersion: options.minVersion ?? "TLSv1.2"
  }
}

/** When the first of the certificates in a PEM text expires, in wall-clock ms. Rejects if there is none. */
export const readExpiry = async (source: PemSource): Promise<number> => {
  const certificates = (await pemText(source)).match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g)
  if (certificates === null) throw new Error(`${nameOf(source)} has no certificate`)
  return Math.min(...certificates.map((pem) => Date.parse(new X509Certificate(pem).validTo)))
}

/** Rejects if a file cannot be read. */
export const readListsReport = async (authorities: PemSource, lists: PemSource, nowMs: number): Promise<RevocationListsReport> =>
  checkRevocationLists(await pemText(authorities), await pemText(lists), nowMs)

export const readsFiles = (options: TlsOptions): boolean => sourcesOf(options).some((source) => "file" in source)

/** Changes when one of the files does. */
export const certificatesVersion = async (options: TlsOptions): Promise<string> => {
  const versions = sourcesOf(options).map(async (source) => {
    if ("pem" in source) return ""
    const { ino, mtimeMs, size } = await stat(source.file)
    return `${ino}:${mtimeMs}:${size}`
  })
  return (await Promise.all(versions)).join(" ")
}
