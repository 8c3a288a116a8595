/**
 * AWS Signature Version 4 for S3: the headers that prove who sends a request, and that nobody changed it.
 */
import { createHash, createHmac } from "node:crypto"

export interface S3Keys {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  /** Of keys that were given for a time. */
  readonly sessionToken?: string | undefined
}

export interface PlainRequest {
  readonly method: string
  readonly host: string
  /** Encoded by `encodePath`. */
  readonly path: string
  readonly query: Readonly<Record<string, string>>
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array | undefined
  /** Its `bodyHash`, where that is known. */
  readonly bodyHash?: string | undefined
}

/** RFC 3986: all but letters, digits and `-._~`. */
const encode = (text: string): string =>
  encodeURIComponent(text).replace(/[!'()*]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`)

export const encodePath = (path: string): string => path.split("/").map(encode).join("/")

export const encodeQuery = (query: Readonly<Record<string, string>>): string =>
  Object.keys(query)
    .sort()
    .map((name) => `${encode(name)}=${encode(query[name])}`)
    .join("&")

const sha256 = (bytes: Uint8Array | string): string => createHash("sha256").update(bytes).digest("hex")
const hmac = (key: Buffer | string, text: string): Buffer => createHmac("sha256", key).update(text).digest()

const nothing = sha256("")

/** Hashed at once before others get their turn: half a millisecond. */
const turnBytes = 1024 * 1024

/** The hash of a large body, piece by piece: meanwhile the process goes on, and what was hashed before leaves. */
export const bodyHash = async (body: Uint8Array, algorithm = "sha256", encoding: "hex" | "base64" = "hex"): Promise<string> => {
  const hash = createHash(algorithm)
  for (let at = 0; at < body.length; at += turnBytes) {
    if (at > 0) await new Promise<void>((resolve) => setImmediate(resolve))
    hash.update(body.subarray(at, at + turnBytes))
  }
  return hash.digest(encoding)
}

/** All headers of the request, signed. */
export const signed = (request: PlainRequest, keys: S3Keys, region: string, nowMs: number): Record<string, string> => {
  const time = new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, "")
  const day = time.slice(0, 8)
  const hash = request.bodyHash ?? (request.body === undefined ? nothing : sha256(request.body))
  const headers: Record<string, string> = {
    ...request.headers,
    host: request.host,
    "x-amz-content-sha256": hash,
    "x-amz-date": time
  }
  if (keys.sessionToken !== undefined) headers["x-amz-security-token"] = keys.sessionToken
  const names = Object.keys(headers).sort()
  const canonical = [
    request.method,
    request.path,
    encodeQuery(request.query),
    ...names.map((name) => `${name}:${headers[name].trim()}`),
    "",
    names.join(";"),
    hash
  ].join("\n")
  const scope = `${day}/${region}/s3/aws4_request`
  const toSign = ["AWS4-HMAC-SHA256", time, scope, sha256(canonical)].join("\n")
  const key = [region, "s3", "aws4_request"].reduce(hmac, hmac(`AWS4${keys.secretAccessKey}`, day))
  const signature = hmac(key, toSign).toString("hex")
  headers["authorization"] =
    `AWS4-HMAC-SHA256 Credential=${keys.accessKeyId}/${scope}, SignedHeaders=${names.join(";")}, Signature=${signature}`
  return headers
}
