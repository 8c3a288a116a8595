/**
 * What the resources of rules and of connectors do alike.
 */
import { AdminError, badRequest, notFound, ofMetadata, pathPart, tenant } from "@effectmq/admin/http/AdminRequest"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { DefinitionKind } from "@effectmq/schemas/metadata/Definition"
import { jobNamePattern } from "@effectmq/schemas/metadata/Rule"
import { Authenticator } from "@effectmq/security/Authenticator"
import * as Effect from "effect/Effect"

export const found = <A>(kind: DefinitionKind<A>, tenantId: string, name: string) =>
  Effect.flatMap(Metadata, (metadata) =>
    Effect.mapError(Effect.fromNullishOr(Definitions.get(metadata.image(), kind, tenantId, name)), () =>
      notFound(`there is no ${kind.kind} ${name} in tenant ${tenantId}`)
    )
  )

/** The one that the path names. */
export const named = <A>(kind: DefinitionKind<A>) =>
  Effect.gen(function* () {
    return yield* found(kind, yield* tenant, yield* pathPart("name"))
  })

/** Of a PUT: its name, what it replaces, and whether that keeps its pause and its secrets, whatever the body says. */
export const target = <A>(kind: DefinitionKind<A>) =>
  Effect.gen(function* () {
    const [tenantId, name] = [yield* tenant, yield* pathPart("name")]
    if (!jobNamePattern.test(name)) return yield* Effect.fail(badRequest("a name has 1 to 100 letters, digits, - and _"))
    const before = Definitions.get((yield* Metadata).image(), kind, tenantId, name)
    const { headers } = yield* HttpServerRequest.HttpServerRequest
    if (before !== undefined && headers["if-none-match"] === "*") {
      return yield* Effect.fail(new AdminError({ status: 412, error: "Exists", message: `the ${kind.kind} ${name} exists` }))
    }
    const preferences = headers["prefer"]?.split(",").map((preference) => preference.trim()) ?? []
    return {
      tenantId,
      name,
      before,
      keepsPause: preferences.includes("keep-paused"),
      keepsSecrets: preferences.includes("keep-secrets")
    }
  })

export const checkUser = (tenantId: string, user: string | undefined) =>
  Effect.flatMap(Authenticator, ({ holds }) =>
    user !== undefined && holds?.({ tenant: tenantId, user, superuser: false }) === false
      ? Effect.fail(badRequest(`there is no user ${user} in tenant ${tenantId}`))
      : Effect.void
  )

export const write = (tenantId: string, ...steps: ReadonlyArray<Definitions.Step>) =>
  Effect.mapError(Definitions.change(tenantId, steps), ofMetadata)
