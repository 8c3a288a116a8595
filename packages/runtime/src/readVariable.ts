/**
 * Reads a variable from the program's `ConfigProvider`, or else from the environment as it is now. Effect's default provider keeps the
 * environment of its first use, so it would miss a variable that a program sets before it starts a broker.
 */
import * as Config from "effect/Config"
import * as ConfigProvider from "effect/ConfigProvider"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"

/** Undefined if the variable is absent. An empty variable of the environment is returned as it is, because a secret may be empty. */
export const readVariable = (name: string): Effect.Effect<string | undefined> =>
  Effect.flatMap(Effect.service(ConfigProvider.ConfigProvider), (provider) => {
    const isDefault = provider === Context.get(Context.empty(), ConfigProvider.ConfigProvider)
    const source = isDefault ? ConfigProvider.fromEnv({ preserveEmptyStrings: true }) : provider
    return Effect.orElseSucceed(Config.String(name).parse(source), () => undefined)
  })
