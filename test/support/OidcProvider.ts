/**
 * oidc-provider on loopback. Each of `clients` gets tokens for itself; people sign in by name, and are in the group of their name with an s.
 *
 * Its types are in oidc-provider.d.ts.
 */
import { generateKeyPairSync } from "node:crypto"
import { once } from "node:events"
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http"
import { Provider } from "oidc-provider"
import { freePort } from "./BrokerProcess.js"

export interface TokenWish {
  readonly seconds?: number
  readonly isOpaque?: boolean
  readonly audience?: string
  readonly claims?: object
}

const clients = ["sensor", "other", "root", "broker"] as const
export const clientSecret = "a secret: of+the tests"

const wishOf = (context: { get(name: string): string }): TokenWish => JSON.parse(context.get("x-wish") || "{}")

export class OidcProvider {
  private constructor(
    readonly issuer: string,
    private readonly server: Server
  ) {}

  static async start(redirectUris: ReadonlyArray<string> = ["http://127.0.0.1/"], { seconds = 600 } = {}): Promise<OidcProvider> {
    const port = await freePort()
    const issuer = `http://127.0.0.1:${port}`
    const key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })
    const machine = { client_secret: clientSecret, grant_types: ["client_credentials"], redirect_uris: [], response_types: [] }
    const provider = new Provider(issuer, {
      jwks: { keys: [key] },
      cookies: { keys: [clientSecret] },
      clients: [
        ...clients.map((client_id) => ({ client_id, ...machine })),
        { client_id: "dashboard", token_endpoint_auth_method: "none", redirect_uris: redirectUris }
      ],
      pkce: { required: () => true },
      claims: { profile: ["groups"] },
      conformIdTokenClaims: false,
      findAccount: (_: unknown, accountId: string) => ({
        accountId,
        claims: () => ({ sub: accountId, groups: [`${accountId}s`] })
      }),
      extraTokenClaims: (context: Parameters<typeof wishOf>[0]) => wishOf(context).claims,
      ttl: {
        ClientCredentials: (context: Parameters<typeof wishOf>[0]) => wishOf(context).seconds ?? seconds,
        ...Object.fromEntries(["AccessToken", "IdToken", "Interaction", "Session", "Grant"].map((name) => [name, 600]))
      },
      features: {
        devInteractions: { enabled: false },
        clientCredentials: { enabled: true },
        introspection: { enabled: true, allowedPolicy: () => true },
        revocation: { enabled: true, allowedPolicy: () => true },
        resourceIndicators: {
          enabled: true,
          defaultResource: (_: unknown, { clientId }: { clientId: string }) =>
            clientId === "dashboard" ? undefined : "urn:effectmq",
          getResourceServerInfo: (context: Parameters<typeof wishOf>[0]) => {
            const { audience = "effectmq", isOpaque } = wishOf(context)
            return { scope: "", audience, accessTokenFormat: isOpaque === true ? "opaque" : "jwt" }
          }
        }
      }
    })
    const interact = async (request: IncomingMessage, response: ServerResponse) => {
      const accountId = new URL(request.url ?? "", issuer).searchParams.get("name")
      if (accountId === null) {
        response
          .setHeader("content-type", "text/html")
          .end('<form><input name="name" aria-label="Name"><button>Continue</button></form>')
        return
      }
      const grant = new provider.Grant({ accountId, clientId: "dashboard" })
      grant.addOIDCScope("openid profile")
      await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } })
    }
    const serve = provider.callback()
    const server = createServer(
      (request, response) => void (request.url?.startsWith("/interaction/") ? interact : serve)(request, response)
    )
    await once(server.listen(port, "127.0.0.1"), "listening")
    return new OidcProvider(issuer, server)
  }

  /** Of a broker that trusts it. */
  get settings() {
    return {
      "auth.token.issuer": this.issuer,
      "auth.token.audience": "effectmq",
      "auth.token.introspection.clientId": "broker",
      "auth.token.introspection.clientSecret": clientSecret,
      "auth.token.dashboard.clientId": "dashboard"
    }
  }

  async token(client: (typeof clients)[number], wish: TokenWish = {}): Promise<string> {
    const answer = await this.post("token", client, { grant_type: "client_credentials" }, wish)
    return ((await answer.json()) as { readonly access_token: string }).access_token
  }

  async revoke(client: (typeof clients)[number], token: string): Promise<void> {
    await this.post("token/revocation", client, { token })
  }

  async stop(): Promise<void> {
    const closed = new Promise((resolve) => this.server.close(resolve))
    this.server.closeAllConnections()
    await closed
  }

  private async post(path: string, client: string, form: Record<string, string>, wish: TokenWish = {}): Promise<Response> {
    const headers = {
      authorization: `Basic ${btoa(`${client}:${encodeURIComponent(clientSecret)}`)}`,
      "x-wish": JSON.stringify(wish)
    }
    const answer = await fetch(`${this.issuer}/${path}`, { method: "POST", headers, body: new URLSearchParams(form) })
    if (!answer.ok) throw new Error(await answer.text())
    return answer
  }
}
