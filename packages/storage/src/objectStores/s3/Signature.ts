/**
 * AWS Signature Version 4: the headers that prove who sends a request, and that nobody changed it.
 */
import { createHash, createHmac } from "node:crypto"
import { untilNextTurnOf } from "@effectmq/runtime/scheduler/turns"

export interface S3Keys {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  /** Of keys that were given for a time. */
  readonly sessionToken?: string | undefined
}

export interface PlainRequest {
  readonly method: string
  readonly host: string
  /** Encoded by `encodePath`: once for S3, and twice for every other service. */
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
    if (at > 0) await untilNextTurnOf("storage.body-hash")
    hash.update(body.subarray(at, at + turnBytes))
  }
  return hash.digest(encoding)
}

const algorithm = "AWS4-HMAC-SHA256"

const timeOf = (nowMs: number): string => new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, "")
const scopeOf = (time: string, region: string, service: string): string => `${time.slice(0, 8)}/${region}/${service}/aws4_request`
const namesOf = (headers: PlainRequest["headers"]): ReadonlyArray<string> => Object.keys(headers).sort()

const signatureOf = (
  { bodyHash = nothing, headers, method, path, query }: PlainRequest,
  keys: S3Keys,
  time: string,
  scope: string
): string => {
  const names = namesOf(headers)
  const lines = names.map((name) => `${name}:${headers[name].trim()}`)
  const canonical = [method, path, encodeQuery(query), ...lines, "", names.join(";"), bodyHash].join("\n")
  const key = scope.split("/").reduce<Buffer | string>(hmac, `AWS4${keys.secretAccessKey}`)
  return hmac(key, [algorithm, time, scope, sha256(canonical)].join("\n")).toString("hex")
}

/** All headers of the request, signed. */
export const signed = (
  request: PlainRequest,
  keys: S3Keys,
  region: string,
  nowMs: number,
  service = "s3"
): Record<string, string> => {
  const time = timeOf(nowMs)
  const scope = scopeOf(time, region, service)
  const bodyHash = request.bodyHash ?? (request.body === undefined ? nothing : sha256(request.body))
  const headers: Record<string, string> = {
    ...request.headers,
    host: request.host,
    "x-amz-content-sha256": bodyHash,
    "x-amz-date": time
  }
  if (keys.sessionToken !== undefined) headers["x-amz-security-token"] = keys.sessionToken
  const signature = signatureOf({ ...request, headers, bodyHash }, keys, time, scope)
  headers["authorization"] =
    `${algorithm} Credential=${keys.accessKeyId}/${scope}, SignedHeaders=${namesOf(headers).join(";")}, Signature=${signature}`
  return headers
}

/** The query of a request without a body, with the signature in it. */
export const signedQuery = (request: PlainRequest, keys: S3Keys, region: string, nowMs: number, service: string): string => {
  const time = timeOf(nowMs)
  const scope = scopeOf(time, region, service)
  const query = {
    ...request.query,
    "X-Amz-Algorithm": algorithm,
    "X-Amz-Credential": `${keys.accessKeyId}/${scope}`,
    "X-Amz-Date": time,
    "X-Amz-SignedHeaders": "host",
    ...(keys.sessionToken !== undefined && { "X-Amz-Security-Token": keys.sessionToken })
  }
  return `${encodeQuery(query)}&X-Amz-Signature=${signatureOf({ ...request, query, headers: { host: request.host } }, keys, time, scope)}`
}
