/**
 * SASL: how clients show who they are, with the users that MQTT has. PLAIN sends the password, so it belongs on a TLS listener; SCRAM
 * does not. OAUTHBEARER is offered where tokens are configured.
 */
import { AuthenticationFailed } from "@effectmq/security/Authenticator"
import type { LoginRefused } from "@effectmq/security/login/Login"
import { bearerMethod } from "@effectmq/security/sasl/core/OAuthBearer"
import { parsePlain } from "@effectmq/security/sasl/core/SaslPlain"
import { parseClientFirst } from "@effectmq/security/sasl/core/Scram"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Login } from "./Login.js"
import type { Session } from "../sessions/Session.js"

export const mechanisms = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] as const

export interface SaslService {
  /** The next token of the client, after SaslHandshake; answers with the broker's. The session is the client's once it is let in. */
  step(session: Session, token: Uint8Array): Effect.Effect<Uint8Array, AuthenticationFailed | LoginRefused>
  /** Those that the session's listener offers. */
  mechanismsOf(session: Session): ReadonlyArray<string>
}

export class Sasl extends Context.Service<Sasl, SaslService>()("@effectmq/kafka/access/Sasl") {}

const nothing = Buffer.alloc(0)

const refused = (message: string) => new AuthenticationFailed({ reason: "bad-credentials", message })

/** Whom the first message of SCRAM names; its mistakes are told by who answers it. */
const userOfScram = (token: Uint8Array): string | undefined => {
  const first = parseClientFirst(Buffer.from(token).toString("utf8"))
  return "failed" in first ? undefined : first.user
}

export const layer: Layer.Layer<Sasl, never, Login> = Layer.effect(
  Sasl,
  Effect.gen(function* () {
    const login = yield* Login

    const plain = (session: Session, token: Uint8Array) =>
      Effect.gen(function* () {
        const given = parsePlain(Buffer.from(token))
        if (given === undefined) return yield* refused("PLAIN: malformed message")
        if (given.actsAs !== "" && given.actsAs !== given.username)
          return yield* refused("PLAIN: the authorization id must match the user name")
        yield* login.password(session, given.username, given.password)
        return nothing
      })

    const exchange = (session: Session, mechanism: string, token: Uint8Array) =>
      Effect.gen(function* () {
        const { sasl } = session
        if (sasl === undefined) return nothing
        sasl.exchange ??= yield* login.exchange(session, mechanism, mechanism === bearerMethod ? undefined : userOfScram(token))
        const { data, principal } = yield* sasl.exchange.step(token)
        if (principal !== undefined) yield* login.admit(session, principal)
        return data ?? nothing
      })

    return {
      mechanismsOf: (session) => (login.takesTokens(session) ? [...mechanisms, bearerMethod] : mechanisms),
      step: (session, token) => {
        const mechanism = session.sasl?.mechanism ?? ""
        const answer: ReturnType<SaslService["step"]> =
          mechanism === "PLAIN" ? plain(session, token) : exchange(session, mechanism, token)
        return Effect.tapError(answer, (why) =>
          Effect.map(login.refused(session, why), () => {
            // Clients take every error of SASL as final, but they connect again after a closed connection.
            if (why.isOverloaded === true) session.connection.close("closed-by-broker")
          })
        )
      }
    }
  })
)
