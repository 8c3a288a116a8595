/**
 * Where the keys for S3 come from: the configuration, a file in the form of AWS's own tools, or the service that gives a machine keys
 * for its role. That service is asked only where it was chosen, and at the address that was given.
 */
import { DiskError, type DiskService, readWhole } from "./Disk.js"
import type { S3Keys } from "./internal/s3/Signature.js"

export type S3Credentials =
  | ({ readonly source: "keys" } & S3Keys)
  | { readonly source: "file"; readonly path: string; readonly profile?: string | undefined }
  | { readonly source: "instance"; readonly url: string }

/** Gets and puts over HTTP; rejects unless the answer is a good one. */
export type PlainFetch = (method: "GET" | "PUT", url: string, headers: Record<string, string>) => Promise<string>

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

/** With a session, as version 2 of the service wants it. */
const fromInstance = async (fetch: PlainFetch, url: string): Promise<LastingKeys> => {
  const base = `${url.replace(/\/+$/, "")}/latest`
  const token = await fetch("PUT", `${base}/api/token`, { "x-aws-ec2-metadata-token-ttl-seconds": String(tokenSeconds) })
  const headers = { "x-aws-ec2-metadata-token": token.trim() }
  const roles = `${base}/meta-data/iam/security-credentials/`
  const role = (await fetch("GET", roles, headers)).trim().split("\n", 1)[0] as string
  const given = JSON.parse(await fetch("GET", `${roles}${role}`, headers)) as Readonly<Record<string, string | undefined>>
  const { AccessKeyId: accessKeyId, SecretAccessKey: secretAccessKey, Token: sessionToken, Expiration: expiration } = given
  if (accessKeyId === undefined || secretAccessKey === undefined) throw new Error(`role ${role} has no keys`)
  const endsAtMs = Date.parse(expiration ?? "")
  const keys = { accessKeyId, secretAccessKey, sessionToken }
  return Number.isNaN(endsAtMs)
    ? { keys, renewAtMs: 0, endsAtMs: Number.POSITIVE_INFINITY }
    : { keys, renewAtMs: endsAtMs - renewBeforeMs, endsAtMs }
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
    const keys = await fromFile(this.disk, credentials.path, credentials.profile ?? "default")
    return { keys, renewAtMs: this.now() + fileKeptMs, endsAtMs: Number.POSITIVE_INFINITY }
  }
}
