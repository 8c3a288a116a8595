/**
 * Signs requests to services of AWS other than S3, such as Glue or MSK, and renews temporary keys as the S3 client does.
 */
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import { plainFetch } from "../StoreClient.js"
import { encodePath, type PlainRequest, signed, signedQuery } from "./Signature.js"
import * as NodeDisk from "../../disk/NodeDisk.js"
import { credentialsProblem, KeyRing, type S3Credentials } from "./S3Credentials.js"

export interface AwsSignerOptions {
  readonly credentials: S3Credentials
  readonly region: string
  /** The signing name, such as `glue` or `kafka-cluster`. */
  readonly service: string
  /** Is called when a renewal fails and the old keys stay in use. */
  readonly onFailure?: ((error: unknown) => void) | undefined
  readonly now?: (() => number) | undefined
}

const timeoutMs = 10_000

const requestOf = (method: string, { host, pathname, searchParams }: URL): PlainRequest => ({
  method,
  host,
  path: encodePath(pathname),
  query: Object.fromEntries(searchParams),
  headers: {},
  body: undefined
})

export class AwsSigner {
  private readonly ring: KeyRing
  private readonly now: () => number

  /** Throws if the source of the credentials must not be used. */
  constructor(private readonly options: AwsSignerOptions) {
    const problem = credentialsProblem(options.credentials)
    if (problem !== undefined) throw new Error(problem)
    this.now = options.now ?? Date.now
    // This client keeps no idle connections, so a signer does not have to be closed.
    const fetch = plainFetch(OutgoingHttp.direct({ keepsAlive: false }), timeoutMs)
    this.ring = new KeyRing(options.credentials, NodeDisk.make, fetch, this.now, options.onFailure)
  }

  /** Returns the given headers, whose names must be in lower case, together with those of the signature. */
  async headers(
    method: string,
    url: string,
    headers: Readonly<Record<string, string>>,
    body?: Uint8Array
  ): Promise<Record<string, string>> {
    const { region, service } = this.options
    return signed({ ...requestOf(method, new URL(url)), headers, body }, await this.ring.keys(), region, this.now(), service)
  }

  /** Returns the URL with a signature for GET requests in its query. */
  async presign(url: string, expiresSeconds: number): Promise<string> {
    const { region, service } = this.options
    const parsed = new URL(url)
    parsed.searchParams.set("X-Amz-Expires", String(expiresSeconds))
    const query = signedQuery(requestOf("GET", parsed), await this.ring.keys(), region, this.now(), service)
    return `${parsed.origin}${parsed.pathname}?${query}`
  }

  /** After the service has refused a signature, the next one waits for a renewal of the keys. */
  forget(): void {
    this.ring.forget()
  }
}
