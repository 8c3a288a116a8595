/**
 * The access token of a workload identity. It is renewed in the background before it expires, and stays in use while a renewal fails.
 */
import { type DiskService, readWhole } from "../../disk/Disk.js"
import type { WorkloadIdentity } from "./AzureCredentials.js"
import type { PlainFetch } from "../s3/S3Credentials.js"

export interface TokenPorts {
  readonly disk: DiskService
  readonly fetch: PlainFetch
  now(): number
  onFailure(error: unknown): void
}

const lifetimeShare = 0.8
/** The least time between two requests, while there is a valid token and while there is none. */
const pauseMs = { valid: 10_000, none: 1000 }

export class EntraToken {
  private held: { readonly text: string; readonly renewAtMs: number; readonly endsAtMs: number } | undefined
  private renewal: Promise<string> | undefined
  private askedAtMs = Number.NEGATIVE_INFINITY
  private isAsking = false
  private isDoubted = false

  constructor(
    private readonly identity: WorkloadIdentity,
    private readonly ports: TokenPorts
  ) {}

  async get(): Promise<string> {
    const nowMs = this.ports.now()
    const valid = this.held !== undefined && nowMs < this.held.endsAtMs ? this.held : undefined
    const isDue = valid === undefined || this.isDoubted || nowMs >= valid.renewAtMs
    if (isDue && !this.isAsking && Math.abs(nowMs - this.askedAtMs) >= pauseMs[valid === undefined ? "none" : "valid"]) {
      ;[this.askedAtMs, this.isAsking, this.isDoubted] = [nowMs, true, false]
      this.renewal = this.renew().finally(() => (this.isAsking = false))
      this.renewal.catch((error) => valid !== undefined && this.ports.onFailure(error))
    }
    return valid?.text ?? (this.renewal as Promise<string>)
  }

  /** The store has refused the token. */
  doubt(): void {
    this.isDoubted = true
  }

  private async renew(): Promise<string> {
    const { authorityUrl, clientId, tenantId, tokenPath } = this.identity
    const assertion = (await readWhole(this.ports.disk, tokenPath))?.toString().trim()
    if (!assertion) throw new Error(`the token file ${tokenPath} is missing or empty`)
    const form = new URLSearchParams({
      grant_type: "client_credentials",
      client_id: clientId,
      scope: "https://storage.azure.com/.default",
      client_assertion_type: "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
      client_assertion: assertion
    })
    const url = `${authorityUrl.replace(/\/+$/, "")}/${encodeURIComponent(tenantId)}/oauth2/v2.0/token`
    const answer = await this.ports.fetch("POST", url, { "content-type": "application/x-www-form-urlencoded" }, String(form))
    const { access_token: text, expires_in: seconds } = fieldsOf(answer)
    const lifetimeMs = Number(seconds) * 1000
    if (typeof text !== "string" || !/^[!-~]+$/.test(text) || !(lifetimeMs > 0)) throw new Error("Entra ID gave no access token")
    this.held = { text, renewAtMs: this.askedAtMs + lifetimeShare * lifetimeMs, endsAtMs: this.askedAtMs + lifetimeMs }
    return text
  }
}

/** The parser's own message would quote the text, which may hold a token. */
const fieldsOf = (json: string): Readonly<Record<string, unknown>> => {
  try {
    return { ...JSON.parse(json) }
  } catch {
    return {}
  }
}
