/**
 * Signed requests to one bucket.
 */
import type { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import type { KeyRing } from "./S3Credentials.js"
import { type RetryOptions, StoreClient, type StoreClock, type StoreRequest } from "../StoreClient.js"
import { type Answer, refusalOf } from "./Answer.js"
import { bodyHash, encodePath, encodeQuery, type S3Keys, signed } from "./Signature.js"

export interface S3ClientOptions extends RetryOptions {
  /** `https://host[:port]` of the server. */
  readonly endpoint: string
  readonly region: string
  readonly bucket: string
  /** The bucket in the path, not in the host name. */
  readonly isPathStyle: boolean
}

/** The message of an error is shown to users who may not see the keys, and some servers repeat them there. */
const withoutKeys = (error: Buffer, { accessKeyId, sessionToken }: S3Keys): Buffer => {
  const mask = (text: string) =>
    [sessionToken, accessKeyId].reduce<string>((rest, key) => (key ? rest.replaceAll(key, "***") : rest), text)
  return Buffer.from(error.toString().replace(/(?<=<Message>)[^<]*/, mask))
}

export class S3Client extends StoreClient<S3ClientOptions> {
  protected readonly rootName = "bucket"
  protected readonly refusalOf = refusalOf
  private readonly origin: string
  private readonly host: string
  private readonly root: string
  /** As its last answer said. */
  isMinio = false

  constructor(
    options: S3ClientOptions,
    http: OutgoingHttp,
    private readonly ring: KeyRing,
    clock: StoreClock
  ) {
    super(options, http, clock)
    const { protocol, host, pathname } = new URL(options.endpoint)
    this.host = options.isPathStyle ? host : `${options.bucket}.${host}`
    this.origin = `${protocol}//${this.host}`
    const base = pathname.replace(/\/+$/, "")
    this.root = options.isPathStyle ? `${base}/${options.bucket}` : base
  }

  protected async once(request: StoreRequest, signal: AbortSignal): Promise<Answer> {
    const { method, key, query = {}, headers = {}, body } = request
    const path = encodePath(key === undefined ? this.root || "/" : `${this.root}/${key}`)
    const keys = await this.ring.keys()
    const hash = body === undefined ? undefined : await bodyHash(body)
    // Required for DeleteObjects, and for every object and part in a bucket with Object Lock.
    const checksum = body === undefined ? {} : { "content-md5": await bodyHash(body, "md5", "base64") }
    const plain = { method, host: this.host, path, query, headers: { ...headers, ...checksum }, body, bodyHash: hash }
    const all = signed(plain, keys, this.options.region, this.clock.now() + this.skewMs)
    const search = encodeQuery(query)
    const target = { origin: this.origin, path: search === "" ? path : `${path}?${search}`, headers: all }
    const answer = await this.exchange(request, target, signal)
    this.isMinio = answer.headers["server"]?.startsWith("MinIO") === true
    return answer.status < 300 ? answer : { ...answer, body: withoutKeys(answer.body, keys) }
  }

  protected doubtCredentials(): void {
    this.ring.forget()
  }
}
