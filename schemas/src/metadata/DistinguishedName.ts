/**
 * Distinguished names in the notation of RFC 2253, with which Kafka's ACLs name certificates: `CN=billing,O=Shop`.
 */
const partsOf = (name: string): Array<string> => name.match(/(?:\\.|[^\\,])+/gs) ?? []

/** Java writes an e-mail address as an OID with the hexadecimal DER of its value. */
const javaEmail = /^1\.2\.840\.113549\.1\.9\.1=#16[0-7][\da-f]((?:[\da-f]{2})*)$/i

const canonicalPart = (part: string): string => {
  const email = javaEmail.exec(part)?.[1]
  if (email !== undefined) return `EMAILADDRESS=${Buffer.from(email, "hex").toString("latin1")}`
  return part.trimStart().replace(/^[^=]*=/, (type) => type.toUpperCase())
}

/** The form in which names are compared, or undefined for a text that is no distinguished name. */
export const canonicalName = (text: string): string | undefined =>
  /^(?:[a-z]+|[\d.]+)=/i.test(text) ? partsOf(text).map(canonicalPart).join(",") : undefined

/** A certificate lists the parts of its subject in the opposite order. */
export const nameOfSubject = (subject: string): string => partsOf(subject).reverse().map(canonicalPart).join(",")

/** The common name in a distinguished name, which is the usual user name of such a certificate. */
export const commonNameIn = (text: string): string | undefined =>
  partsOf(canonicalName(text) ?? "")
    .findLast((part) => part.startsWith("CN="))
    ?.slice("CN=".length)
    .replace(/\\(.)/gs, "$1")
