/**
 * Builds the parts that a user supplies in place of the server's own, and reports those that the server cannot use everywhere.
 */
import { NodeState } from "@effectmq/admin/NodeState"
import { Authenticator } from "@effectmq/security/Authenticator"
import { Authorizer, type AuthorizerService } from "@effectmq/security/Authorizer"
import { Bans } from "@effectmq/security/Bans"
import { FlappingDetector } from "@effectmq/security/FlappingDetector"
import { guardedParts } from "@effectmq/security/login/guardedParts"
import { Tenancy } from "@effectmq/security/Tenancy"
import { TenantQuotas } from "@effectmq/security/TenantQuotas"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

/** No part of the server uses these before the replacements are built. docs/composing.md lists them. */
export const replaceableKeys: ReadonlyArray<string> = [
  Authenticator,
  Authorizer,
  Bans,
  FlappingDetector,
  Tenancy,
  TenantQuotas
].map(({ key }) => key)

/** Interceptors and the watcher of connections are additions, of which the server has none to replace. */
const isAddition = (key: string): boolean => /\/Interceptor\/|\/(ConnectionWatcher|Waiting)$/.test(key)

const nameOf = (key: string): string => key.slice(key.lastIndexOf("/") + 1)

const warning = (key: string) =>
  Effect.logWarning(
    `${nameOf(key)} cannot be replaced, so all or a part of the server ignores your Layer for it. ` +
      `The replaceable services are ${replaceableKeys.map(nameOf).join(", ")}`
  ).pipe(Effect.annotateLogs({ service: key }))

/** A copy of the server's authorizer with other `permissions` still has the server's `trial`, which would answer without them. */
const withOwnTrial = (given: Context.Context<never>, original: AuthorizerService | undefined): Context.Context<never> => {
  const authorizer = Context.getOrUndefined(given, Authorizer)
  if (authorizer?.trial === undefined || authorizer.trial !== original?.trial || authorizer.permissions === original.permissions)
    return given
  const { trial: _, ...rest } = authorizer
  return Context.add(given, Authorizer, rest)
}

/** `flappingDetector` is built again over replaced bans, because the server's own would ban clients in the server's own `Bans`. */
export const checkedReplacements = <E, R, R2>(
  replaced: Layer.Layer<never, E, R>,
  flappingDetector: Layer.Layer<FlappingDetector, never, R2>
): Layer.Layer<never, E, R | R2 | NodeState> =>
  Layer.flatMap(replaced, (given) =>
    Layer.unwrap(
      Effect.gen(function* () {
        const context = yield* Effect.context<never>()
        const own = context.mapUnsafe
        // A Layer may pass on the services that it was given.
        const keys = [...given.mapUnsafe].filter(([key, service]) => service !== own.get(key)).map(([key]) => key)
        for (const key of keys)
          if (key.startsWith("@effectmq/") && !replaceableKeys.includes(key) && !isAddition(key)) yield* warning(key)
        // The banner and the admin API must not describe built-in parts that are not in force.
        const names = replaceableKeys.filter((key) => keys.includes(key)).map(nameOf)
        const state = yield* NodeState
        if (names.length > 0) state.replacedParts = names
        const guarded = yield* guardedParts(withOwnTrial(given, Context.getOrUndefined(context, Authorizer)))
        const parts = Layer.succeedContext<never>(guarded)
        const needsDetector = keys.includes(Bans.key) && !keys.includes(FlappingDetector.key)
        return needsDetector
          ? Layer.flatMap(Layer.provide(flappingDetector, parts), (made) => Layer.succeedContext(Context.merge(guarded, made)))
          : parts
      })
    )
  )
