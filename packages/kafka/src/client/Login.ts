/**
 * The login of one mirror or connector at another cluster. It outlives the connections, so that they share its token and its back-off.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import type { KafkaLogin } from "@effectmq/schemas/metadata/KafkaLogin"
import type { DialTarget } from "@effectmq/network/Dial"
import { AccessToken } from "./AccessToken.js"
import type { BrokerConnection } from "./BrokerConnection.js"
import { type AwsIdentity, iamTokens } from "./iamTokens.js"
import { LoginRefused, logIn } from "./saslExchange.js"

export interface LoginHost {
  readonly aws: AwsIdentity
  /** Returns the value of a secret, which may be a reference. It is called for each connection, so secrets can be rotated. */
  resolve(secret: string): Promise<string>
}

interface Refusal {
  readonly error: LoginRefused
  readonly count: number
  readonly untilMs: number
}

const afterRefusal = { firstMs: 250, maxMs: 10_000, jitter: [0.75, 1] } as const
const refusalsMax = 1024

export class Login {
  private readonly iamToken: (() => Promise<string>) | undefined
  private readonly refusalsByAddress = new Map<string, Refusal>()
  private password: string | undefined
  private accessToken: AccessToken | undefined

  constructor(
    private readonly options: KafkaLogin,
    private readonly host: LoginHost
  ) {
    this.iamToken = options.iamRegion === undefined ? undefined : iamTokens(host.aws, options.iamRegion)
  }

  /** Opens a connection with `dial`, and logs it in. During the pause after a broker's refusal, it fails with that refusal at once. */
  async connect(address: string, dial: (tls: DialTarget["tls"]) => BrokerConnection): Promise<BrokerConnection> {
    const { sasl, tls } = this.options
    const [ca, certificate, key, password = ""] = await Promise.all(
      [tls?.ca, tls?.certificate, tls?.key, sasl?.password].map(async (text) => text && (await this.host.resolve(text)))
    )
    if (password !== this.password) this.use(password)
    const refusal = this.refusalsByAddress.get(address)
    if (refusal !== undefined && performance.now() < refusal.untilMs) throw refusal.error
    const connection = dial(tls && { ca, certificate, key })
    await connection.negotiateVersions()
    if (sasl === undefined && this.iamToken === undefined) return connection
    const { accessToken } = this
    const secret = (await (this.iamToken?.() ?? accessToken?.get())) ?? password
    try {
      await logIn(connection, { mechanism: "OAUTHBEARER", ...sasl, password: secret })
    } catch (error) {
      if (error instanceof LoginRefused) {
        accessToken?.noteRefusal(secret)
        this.pause(address, error, refusal?.count ?? 0)
      }
      throw error
    }
    accessToken?.noteAcceptance()
    this.refusalsByAddress.delete(address)
    return connection
  }

  /** A rotated secret is tried at once. */
  private use(password: string): void {
    const { scope, tokenUrl, username: clientId = "" } = this.options.sasl ?? {}
    this.password = password
    this.refusalsByAddress.clear()
    this.accessToken = tokenUrl === undefined ? undefined : new AccessToken({ tokenUrl, clientId, clientSecret: password, scope })
  }

  private pause(address: string, error: LoginRefused, count: number): void {
    if (this.refusalsByAddress.size >= refusalsMax) this.refusalsByAddress.clear()
    const untilMs = performance.now() + backoffMs(afterRefusal, count, Math.random())
    this.refusalsByAddress.set(address, { error, count: count + 1, untilMs })
  }
}
