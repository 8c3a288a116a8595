/**
 * What an S3 server answers: the few elements that are needed of its XML, and what its errors mean.
 */
import type { ObjectStoreErrorReason } from "../../ObjectStore.js"

export interface Answer {
  readonly status: number
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly body: Buffer
}

const entities: Readonly<Record<string, string>> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" }

const decode = (text: string): string =>
  text.replace(/&(?:#(\d+)|#x([0-9a-fA-F]+)|(\w+));/g, (whole, decimal?: string, hexadecimal?: string, name?: string) => {
    if (decimal !== undefined) return String.fromCodePoint(Number(decimal))
    if (hexadecimal !== undefined) return String.fromCodePoint(Number.parseInt(hexadecimal, 16))
    return entities[name ?? ""] ?? whole
  })

/** The text of the first element of that name. */
export const element = (xml: string, name: string): string | undefined => {
  const start = xml.indexOf(`<${name}>`)
  const end = xml.indexOf(`</${name}>`, start)
  return start < 0 || end < 0 ? undefined : decode(xml.slice(start + name.length + 2, end))
}

/** The XML inside each element of that name. They must not lie in each other. */
export const elements = (xml: string, name: string): ReadonlyArray<string> =>
  xml
    .split(`<${name}>`)
    .slice(1)
    .map((part) => part.slice(0, Math.max(0, part.indexOf(`</${name}>`))))

export interface Refusal {
  readonly reason: ObjectStoreErrorReason
  /** `again`: it may go well another time. `keys`: with other keys or another clock. */
  readonly retry: "again" | "keys" | "never"
  readonly message: string
}

const throttling = new Set(["SlowDown", "ServiceUnavailable", "TooManyRequests", "RequestLimitExceeded", "Throttling"])
const passing = new Set([
  "RequestTimeout",
  "ConditionalRequestConflict",
  "OperationAborted",
  "InternalError",
  "IncompleteBody",
  "BadDigest"
])
const staleKeys = new Set(["ExpiredToken", "TokenRefreshRequired", "RequestTimeTooSkewed", "InvalidToken", "InvalidAccessKeyId"])

/** What is wrong; undefined where nothing is. */
export const refusalOf = ({ status, headers, body }: Answer, method: string): Refusal | undefined => {
  if (status >= 200 && status < 300) return undefined
  const xml = body.toString("utf8", 0, 16 * 1024)
  const code = element(xml, "Code") ?? ""
  const region = headers["x-amz-bucket-region"]
  const elsewhere = status >= 300 && status < 400 && region !== undefined ? `; the bucket is in region ${region}` : ""
  const message = [`status ${status}`, code, element(xml, "Message") ?? ""].filter((part) => part !== "").join(", ") + elsewhere
  if (status === 429 || throttling.has(code) || (status === 503 && code === ""))
    return { reason: "throttled", retry: "again", message }
  if (status >= 500 || status === 408 || passing.has(code)) return { reason: "unreachable", retry: "again", message }
  if (status === 412) return { reason: "conflict", retry: "never", message }
  // A proxy whose server is down may say 404. That tells nothing of the object.
  if (status === 404 && code === "" && method !== "HEAD")
    return { reason: "unreachable", retry: "again", message: `${message}, not from an S3 server` }
  if (status === 404 && code !== "NoSuchBucket") return { reason: "absent", retry: "never", message }
  // The answer to a HEAD has no body that would say more.
  return { reason: "refused", retry: staleKeys.has(code) || code === "" ? "keys" : "never", message }
}
