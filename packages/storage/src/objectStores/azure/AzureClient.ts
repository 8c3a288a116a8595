/**
 * Requests to one container of Azure Blob Storage, with a shared key's signature, a SAS token or an access token.
 */
import { createHmac } from "node:crypto"
import type { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import { type Answer, element, type Refusal } from "../s3/Answer.js"
import { bodyHash, encodePath, encodeQuery } from "../s3/Signature.js"
import { type RetryOptions, StoreClient, type StoreClock, type StoreRequest } from "../StoreClient.js"
import type { EntraToken } from "./EntraToken.js"

export interface AzureClientOptions extends RetryOptions {
  readonly endpoint: string
  readonly container: string
  readonly login: { readonly accountKey: string } | { readonly sasToken: string } | { readonly token: EntraToken }
}

const apiVersion = "2021-12-02"

/** In the order of the string to sign. */
const signedHeaders = [
  ...["content-encoding", "content-language", "content-length", "content-md5", "content-type", "date"],
  ...["if-modified-since", "if-match", "if-none-match", "if-unmodified-since", "range"]
]

const lines = (values: Readonly<Record<string, string>>): ReadonlyArray<string> =>
  Object.keys(values)
    .sort()
    .map((name) => `${name}:${values[name]}`)

/** Another attempt may succeed after these. */
const passingCodes: ReadonlySet<string> = new Set(["Md5Mismatch", "OperationTimedOut", "InternalError"])

export class AzureClient extends StoreClient<AzureClientOptions> {
  protected readonly rootName = "container"
  private readonly origin: string
  private readonly root: string
  private readonly account: string

  constructor(options: AzureClientOptions, http: OutgoingHttp, clock: StoreClock) {
    super(options, http, clock)
    const { hostname, origin, pathname } = new URL(options.endpoint)
    this.origin = origin
    this.root = `${pathname.replace(/\/+$/, "")}/${options.container}`
    // An emulator has the account in its path.
    this.account = pathname.split("/")[1] || hostname.split(".")[0]
  }

  protected async once(request: StoreRequest, signal: AbortSignal): Promise<Answer> {
    const { body, key, method, query = {} } = request
    const { login } = this.options
    const path = encodePath(key === undefined ? this.root : `${this.root}/${key}`)
    const own = { "x-ms-date": new Date(this.clock.now() + this.skewMs).toUTCString(), "x-ms-version": apiVersion }
    const headers: Record<string, string> = { ...request.headers, ...own }
    if (body !== undefined) headers["content-md5"] = await bodyHash(body, "md5", "base64")
    if ("token" in login) headers["authorization"] = `Bearer ${await login.token.get()}`
    if ("accountKey" in login) {
      const all: Record<string, string> = { ...headers, "content-length": body?.length ? String(body.length) : "" }
      const ofAzure = lines(headers).filter((line) => line.startsWith("x-ms-"))
      const text = [
        method,
        ...signedHeaders.map((name) => all[name] ?? ""),
        ...ofAzure,
        `/${this.account}${path}`,
        ...lines(query)
      ]
      const signature = createHmac("sha256", Buffer.from(login.accountKey, "base64")).update(text.join("\n")).digest("base64")
      headers["authorization"] = `SharedKey ${this.account}:${signature}`
    }
    const search = [encodeQuery(query), "sasToken" in login ? login.sasToken.replace(/^\?/, "") : ""].filter(Boolean).join("&")
    return this.exchange(request, { origin: this.origin, path: search === "" ? path : `${path}?${search}`, headers }, signal)
  }

  /** Only the first line of the message is shown, because the details repeat the request with its signature. */
  protected refusalOf({ body, headers, status }: Answer): Refusal | undefined {
    if (status >= 200 && status < 300) return undefined
    const xml = body.toString("utf8", 0, 16 * 1024)
    const code = headers["x-ms-error-code"] ?? element(xml, "Code") ?? ""
    const message = [`status ${status}`, code, element(xml, "Message")?.split("\n")[0].slice(0, 300)].filter(Boolean).join(", ")
    if (status === 429 || code === "ServerBusy") return { reason: "throttled", retry: "again", message }
    if (status >= 500 || status === 408 || passingCodes.has(code)) return { reason: "unreachable", retry: "again", message }
    if (code === "ConditionNotMet" || code === "BlobAlreadyExists") return { reason: "conflict", retry: "never", message }
    if (code === "BlobNotFound") return { reason: "absent", retry: "never", message }
    // A proxy whose server is down may say 404. That tells nothing of the object.
    if (status === 404 && code === "") return { reason: "unreachable", retry: "again", message: `${message}, not from Azure` }
    return { reason: "refused", retry: status === 401 || status === 403 ? "keys" : "never", message }
  }

  protected doubtCredentials(): void {
    if ("token" in this.options.login) this.options.login.token.doubt()
  }
}
