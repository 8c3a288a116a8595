/**
 * The fields of certificates and revocation lists (RFC 5280) that Node does not expose. OpenSSL has accepted the bytes before they get here.
 *
 * | structure | elements of its signed part |
 * | --- | --- |
 * | certificate | optional version, serial number, algorithm, issuer, validity, subject, ... |
 * | revocation list | optional version, algorithm, issuer, this update, optional next update, optional entries, optional extensions |
 */
import { Buffer } from "node:buffer"

interface Element {
  readonly tag: number
  readonly content: Buffer
  /** The element with its tag and length. */
  readonly whole: Buffer
}

const tags = { integer: 0x02, utcTime: 0x17, generalizedTime: 0x18, sequence: 0x30, version: 0xa0 } as const

function* elementsOf(bytes: Buffer): Generator<Element> {
  for (let at = 0; at < bytes.length;) {
    const lengthBytes = bytes[at + 1] & 0x80 ? bytes[at + 1] & 0x7f : 0
    const start = at + 2 + lengthBytes
    const end = start + (lengthBytes === 0 ? bytes[at + 1] : bytes.readUIntBE(at + 2, lengthBytes))
    yield { tag: bytes[at], content: bytes.subarray(start, end), whole: bytes.subarray(at, end) }
    at = end
  }
}

const childrenOf = ({ content }: Element): Array<Element> => [...elementsOf(content)]

/** Equal names give equal keys, whatever their string types and their case are [RFC 5280 7.1]. */
const nameKeyOf = (name: Element): string =>
  childrenOf(name)
    .flatMap(childrenOf)
    .map(childrenOf)
    .map(([type, value]) => `${type.content.toString("hex")}=${value.content.toString().trim().toLowerCase()}`)
    .join("\n")

const timeMsOf = ({ content, tag }: Element): number => {
  const text = content.toString("latin1")
  const century = tag === tags.generalizedTime ? "" : text < "50" ? "20" : "19"
  return Date.parse((century + text).replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)/, "$1-$2-$3T$4:$5:"))
}

/** Identifies a certificate as a revocation list does. */
export interface IssuedAs {
  readonly issuer: string
  readonly serial: string
}

export const certificateFieldsOf = (der: Buffer): IssuedAs & { readonly subject: string } => {
  const [certificate] = elementsOf(der)
  const [serial, , issuer, , subject] = childrenOf(childrenOf(certificate)[0]).filter(({ tag }) => tag !== tags.version)
  return { serial: serial.content.toString("hex"), issuer: nameKeyOf(issuer), subject: nameKeyOf(subject) }
}

export interface RevocationList {
  readonly issuer: string
  readonly validFromMs: number
  /** Infinite if the list names no next update. */
  readonly expiresAtMs: number
  readonly signed: Buffer
  readonly signature: Buffer
  /** The object identifier of the signature's algorithm, in hexadecimal digits. */
  readonly algorithm: string
  serials(): Iterable<string>
}

const revocationListOf = (der: Buffer): RevocationList => {
  const [list] = elementsOf(der)
  const [signed, algorithm, signature] = childrenOf(list)
  const [, issuer, thisUpdate, ...rest] = childrenOf(signed).filter(({ tag }) => tag !== tags.integer)
  const nextUpdate = rest.find(({ tag }) => tag === tags.utcTime || tag === tags.generalizedTime)
  const entries = rest.find(({ tag }) => tag === tags.sequence)
  return {
    issuer: nameKeyOf(issuer),
    validFromMs: timeMsOf(thisUpdate),
    expiresAtMs: nextUpdate === undefined ? Number.POSITIVE_INFINITY : timeMsOf(nextUpdate),
    signed: signed.whole,
    // The first byte of a bit string counts its unused bits.
    signature: signature.content.subarray(1),
    algorithm: childrenOf(algorithm)[0].content.toString("hex"),
    *serials() {
      if (entries === undefined) return
      for (const entry of elementsOf(entries.content)) yield childrenOf(entry)[0].content.toString("hex")
    }
  }
}

const blocksOf = (pem: string, label: string): Array<Buffer> =>
  Array.from(pem.matchAll(new RegExp(`-----BEGIN ${label}-----([^-]+)-----END `, "g")), ([, text]) => Buffer.from(text, "base64"))

export const certificatesIn = (pem: string): Array<Buffer> => blocksOf(pem, "(?:TRUSTED |X509 )?CERTIFICATE")

export const revocationListsIn = (pem: string): Array<RevocationList> => blocksOf(pem, "X509 CRL").map(revocationListOf)
