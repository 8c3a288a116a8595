/**
 * Where the keys for S3 come from: the configuration, a file in the form of AWS's own tools, or a service that issues the keys of a role
 * to a machine, to a container, or for a web identity token. A service is asked only where it was chosen, and at the address that was given.
 */
import { isPrivateUrl } from "@effectmq/schemas/limits/isPrivateUrl"
import { DiskError, type DiskService, readWhole } from "../../disk/Disk.js"
import { element } from "./Answer.js"
import type { S3Keys } from "./Signature.js"

export type S3Credentials =
  | ({ readonly source: "keys" } & S3Keys)
  | { readonly source: "file"; readonly path: string; readonly profile?: string | undefined }
  | { readonly source: "instance"; readonly url: string }
  | ContainerCredentials
  | WebIdentityCredentials

/** The agent of ECS or of EKS Pod Identity. */
export interface ContainerCredentials {
  readonly source: "container"
  readonly url: string
  /** The value of the header `Authorization`. The file takes precedence, and is read again for each renewal. */
  readonly token?: string | undefined
  readonly tokenPath?: string | undefined
}

/** STS exchanges a token, such as that of a Kubernetes service account, for the keys of a role. */
export interface WebIdentityCredentials {
  readonly source: "web-identity"
  /** The address of STS. */
  readonly url: string
  /** The file is read again for each renewal. */
  readonly tokenPath: string
  readonly roleArn: string
  readonly sessionName?: string | undefined
}

/** Sends a request over HTTP; rejects unless the answer is a good one. */
export type PlainFetch = (
  method: "GET" | "PUT" | "POST",
  url: string,
  headers: Record<string, string>,
  body?: string
) => Promise<string>

interface LastingKeys {
  readonly keys: S3Keys
  readonly renewAtMs: number
  readonly endsAtMs: number
}

const fileKeptMs = 60_000
/** Keys for a time are renewed this long before it ends. */
const renewBeforeMs = 5 * 60_000
const renewAgainMs = 10_000
const tokenSeconds = 300

/** The keys of a profile out of a file with `[profile]` headings and `name = value` lines. */
export const keysOfFile = (text: string, profile: string): S3Keys | undefined => {
  const values = new Map<string, string>()
  let current = ""
  for (const line of text.split(/[\r\n]+/)) {
    const heading = /^\s*\[\s*(?:profile\s+)?([^\]]+?)\s*\]/.exec(line)
    if (heading !== null) current = heading[1] as string
    const setting = /^\s*([a-z_]+)\s*=\s*(.*?)\s*$/.exec(line)
    if (setting !== null && current === profile) values.set(setting[1] as string, setting[2] as string)
  }
  const accessKeyId = values.get("aws_access_key_id")
  const secretAccessKey = values.get("aws_secret_access_key")
  if (!accessKeyId || !secretAccessKey) return undefined
  return { accessKeyId, secretAccessKey, sessionToken: values.get("aws_session_token") }
}

const fromFile = async (disk: DiskService, path: string, profile: string): Promise<S3Keys> => {
  const bytes = await readWhole(disk, path)
  const keys = bytes === undefined ? undefined : keysOfFile(bytes.toString(), profile)
  if (keys === undefined) throw new DiskError("EIO", `${path} has no keys of profile ${profile}`)
  return keys
}

/** The agents of ECS and of EKS Pod Identity run on the same machine, and have no TLS. */
const agentHosts: ReadonlyArray<string> = ["169.254.170.2", "169.254.170.23", "[fd00:ec2::23]"]

/** Returns why the source must not be used: tokens and keys may not cross a network without TLS. */
export const credentialsProblem = (credentials: S3Credentials): string | undefined => {
  if ((credentials.source !== "container" && credentials.source !== "web-identity") || isPrivateUrl(credentials.url))
    return undefined
  if (credentials.source === "web-identity") return "the address of STS must use https, or be a loopback address"
  const url = URL.canParse(credentials.url) ? new URL(credentials.url) : undefined
  return url?.protocol === "http:" && agentHosts.includes(url.hostname)
    ? undefined
    : "the address of the container credentials must use https, or be a loopback address or the agent of ECS or EKS"
}

/** `field` returns a member of the service's answer. `issuer` names the service in an error. */
const lastingKeysOf = (field: (name: string) => unknown, tokenName: string, issuer: string): LastingKeys => {
  const [accessKeyId, secretAccessKey, sessionToken, expiration] = ["AccessKeyId", "SecretAccessKey", tokenName, "Expiration"]
    .map(field)
    .map((value) => (typeof value === "string" && value !== "" ? value : undefined))
  if (accessKeyId === undefined || secretAccessKey === undefined) throw new Error(`${issuer} has no keys`)
  const endsAtMs = Date.parse(expiration ?? "")
  const keys = { accessKeyId, secretAccessKey, sessionToken }
  return Number.isNaN(endsAtMs)
    ? { keys, renewAtMs: 0, endsAtMs: Number.POSITIVE_INFINITY }
    : { keys, renewAtMs: endsAtMs - renewBeforeMs, endsAtMs }
}

const keysOfJson = (text: string, issuer: string): LastingKeys => {
  let given: Readonly<Record<string, unknown>> | null
  try {
    given = JSON.parse(text)
  } catch {
    // The parser's own message quotes the text, which may hold keys.
    throw new Error(`the answer for ${issuer} is not valid JSON`)
  }
  return lastingKeysOf((name) => given?.[name], "Token", issuer)
}

const readToken = async (disk: DiskService, path: string): Promise<string> => {
  const token = (await readWhole(disk, path))?.toString().trim()
  if (!token) throw new DiskError("EIO", `the token file ${path} is missing or empty`)
  return token
}

const fromContainer = async (disk: DiskService, fetch: PlainFetch, { token, tokenPath, url }: ContainerCredentials) => {
  const authorization = tokenPath === undefined ? token : await readToken(disk, tokenPath)
  return keysOfJson(await fetch("GET", url, authorization === undefined ? {} : { authorization }), "the container")
}

/** The token is in the body, so that it appears in no log of URLs. */
const fromWebIdentity = async (disk: DiskService, fetch: PlainFetch, credentials: WebIdentityCredentials) => {
  const form = new URLSearchParams({
    Action: "AssumeRoleWithWebIdentity",
    Version: "2011-06-15",
    RoleArn: credentials.roleArn,
    RoleSessionName: credentials.sessionName ?? "effectmq",
    WebIdentityToken: await readToken(disk, credentials.tokenPath)
  })
  const xml = await fetch("POST", credentials.url, { "content-type": "application/x-www-form-urlencoded" }, String(form))
  return lastingKeysOf((name) => element(xml, name)?.trim(), "SessionToken", "the answer of STS")
}

/** With a session, as version 2 of the service wants it. */
const fromInstance = async (fetch: PlainFetch, url: string): Promise<LastingKeys> => {
  const base = `${url.replace(/\/+$/, "")}/latest`
  const token = await fetch("PUT", `${base}/api/token`, { "x-aws-ec2-metadata-token-ttl-seconds": String(tokenSeconds) })
  const headers = { "x-aws-ec2-metadata-token": token.trim() }
  const roles = `${base}/meta-data/iam/security-credentials/`
  const role = (await fetch("GET", roles, headers)).trim().split("\n", 1)[0] as string
  return keysOfJson(await fetch("GET", `${roles}${role}`, headers), `role ${role}`)
}

/** Keeps keys until they expire or new ones have come. */
export class KeyRing {
  private held: LastingKeys | undefined
  private asking: Promise<S3Keys> | undefined
  private askAgainAtMs = 0
  private isDoubted = false

  constructor(
    private readonly credentials: S3Credentials,
    private readonly disk: DiskService,
    private readonly fetch: PlainFetch,
    private readonly now: () => number,
    /** Told when a renewal fails and the old keys stay in use. */
    private readonly onFailure?: (error: unknown) => void
  ) {}

  async keys(): Promise<S3Keys> {
    const { credentials, held } = this
    if (credentials.source === "keys") return credentials
    const nowMs = this.now()
    const valid = held !== undefined && nowMs < held.endsAtMs && !this.isDoubted ? held : undefined
    if (valid !== undefined && nowMs < Math.max(valid.renewAtMs, this.askAgainAtMs)) return valid.keys
    this.asking ??= this.renew(credentials)
    if (valid === undefined || credentials.source === "file") return this.asking
    // A service that hangs must not use up the time of requests that have valid keys.
    this.asking.catch(() => {})
    return valid.keys
  }

  /** The server has refused a request, perhaps for its keys: the next one waits for a renewal. */
  forget(): void {
    this.isDoubted = true
  }

  private async renew(credentials: Exclude<S3Credentials, { readonly source: "keys" }>): Promise<S3Keys> {
    try {
      this.held = await this.ask(credentials)
    } catch (error) {
      if (this.held === undefined || this.now() >= this.held.endsAtMs) throw error
      this.onFailure?.(error)
    } finally {
      this.asking = undefined
      this.isDoubted = false
      this.askAgainAtMs = this.now() + renewAgainMs
    }
    return this.held.keys
  }

  private async ask(credentials: Exclude<S3Credentials, { readonly source: "keys" }>): Promise<LastingKeys> {
    if (credentials.source === "instance") return fromInstance(this.fetch, credentials.url)
    if (credentials.source === "container") return fromContainer(this.disk, this.fetch, credentials)
    if (credentials.source === "web-identity") return fromWebIdentity(this.disk, this.fetch, credentials)
    const keys = await fromFile(this.disk, credentials.path, credentials.profile ?? "default")
    return { keys, renewAtMs: this.now() + fileKeptMs, endsAtMs: Number.POSITIVE_INFINITY }
  }
}
