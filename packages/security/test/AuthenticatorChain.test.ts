/** Who is asked, in which order, and what a provider may not claim. */
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { AuditEvent } from "../src/Audit.js"
import * as AuditLog from "../src/AuditLog.js"
import { AuthenticationFailed, Authenticator, badCredentials, type Credentials } from "../src/Authenticator.js"
import * as AuthenticatorChain from "../src/AuthenticatorChain.js"
import type { Identity, IdentityProvider } from "../src/providers/IdentityProvider.js"
import * as PasswordHash from "../src/PasswordHash.js"
import * as TokenProvider from "../src/TokenProvider.js"
import * as UsersAuthenticator from "../src/UsersAuthenticator.js"
import { TestMetadata } from "./support/TestMetadata.js"

const ann: Identity = { tenant: "default", user: "ann", groups: [], roles: [] }
const down = new AuthenticationFailed({ reason: "unavailable", message: "down" })

type Answer = Identity | AuthenticationFailed | undefined

/** Two directories and an issuer of tokens, with fixed answers. */
const world = (answers: Readonly<Partial<Record<"first" | "second" | "issuer", Answer>>>) =>
  Effect.gen(function* () {
    const metadata = new TestMetadata()
    metadata.setDefault(undefined)
    const asked: Array<string> = []
    const audit: Array<AuditEvent> = []
    const providers = (["first", "second", "issuer"] as const).map((name) =>
      Effect.succeed<IdentityProvider>({
        name,
        takes: name === "issuer" ? "token" : "password",
        identify: () => {
          asked.push(name)
          const answer = answers[name]
          return answer instanceof AuthenticationFailed ? Effect.fail(answer) : Effect.succeed(answer)
        }
      })
    )
    const layer = AuthenticatorChain.layer({
      providers: [...providers, TokenProvider.TokenProvider],
      chainsByListener: { kafka: ["second", "first"], "kafka.tls": ["users"] }
    }).pipe(
      Layer.provide([UsersAuthenticator.layer(), TokenProvider.layer({ issuer: "elsewhere", audience: ["broker"] })]),
      Layer.provide([metadata.layer, AuditLog.layerMemory(audit), PrometheusMeters.layer(), PasswordHash.layer({ costLog2: 4 })])
    )
    const chain = yield* Effect.provide(Authenticator, yield* Layer.build(layer))
    const usual = {
      tenant: "default",
      clientId: "c",
      address: "",
      certificateCommonName: undefined,
      username: "ann",
      password: Buffer.from("secret")
    }
    const logIn = (more: Partial<Credentials> = {}) =>
      Effect.match(chain.authenticate({ ...usual, ...more }), {
        onSuccess: ({ external }) => external?.provider,
        onFailure: ({ reason }) => reason
      })
    return { asked, audit, chain, logIn, metadata }
  })

it.effect.each<[Answer, Answer, string]>([
  [undefined, ann, "second"],
  [down, ann, "second"],
  [down, undefined, "unavailable"],
  [badCredentials(), ann, "bad-credentials"],
  [undefined, undefined, "bad-credentials"],
  [{ ...ann, tenant: "nowhere" }, ann, "not-authorized"],
  [{ ...ann, user: "a\nb" }, ann, "not-authorized"],
  [{ ...ann, groups: ["g".repeat(70_000)] }, ann, "not-authorized"]
])("the first that knows the client decides, and a refusal is audited once: %#", ([first, second, outcome]) =>
  Effect.gen(function* () {
    const { audit, logIn } = yield* world({ first, second })
    expect(yield* logIn()).toBe(outcome)
    expect(audit).toHaveLength(outcome === "second" ? 0 : 1)
  })
)

it.effect("a listener has its own chain, or its protocol's", () =>
  Effect.gen(function* () {
    const { logIn } = yield* world({ first: ann, second: ann })
    const outcomes = yield* Effect.forEach(["mqtt.tcp", "kafka.tcp", "kafka.tls"], (listener) => logIn({ listener }))
    expect(outcomes).toEqual(["first", "second", "bad-credentials"])
  })
)

it.effect("passwords and tokens go only to their own providers, and an empty password to none", () =>
  Effect.gen(function* () {
    const { asked, logIn } = yield* world({})
    yield* Effect.forEach([{ password: Buffer.alloc(0) }, { username: "oauth2" }, {}], logIn)
    expect(asked).toEqual(["issuer", "first", "second"])
  })
)

it.live("a new user of the broker ends the login of whoever had its name", () =>
  Effect.gen(function* () {
    const { chain, metadata } = yield* world({})
    const principal = { ...ann, superuser: false, external: { provider: "first", groups: [], roles: [] } }
    expect(chain.holds?.(principal)).toBe(true)
    expect(chain.holds?.({ ...principal, external: { ...principal.external, provider: "gone" } })).toBe(false)
    const told = new Promise((resolve) =>
      chain.onChange?.((change) => change.user === "ann" && resolve(chain.holds?.(principal)))
    )
    metadata.putUser("ann")
    expect(yield* Effect.promise(() => told)).toBe(false)
  })
)
