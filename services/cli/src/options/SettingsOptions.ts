/**
 * Options of the commands that read the configuration, and how they read it.
 */
import process from "node:process"
import { defaults, type Resolved } from "@effectmq/schemas/config/Settings"
import type { ServerOptions } from "@effectmq/server/presets/parts"
import type * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { CliFailure } from "../CliFailure.js"
import { usage } from "../CliFailure.js"
import * as Flags from "./Flags.js"

export const settingsOptions = {
  config: Flags.optionalText("config", "configuration file, YAML or JSON; default: EFFECTMQ_CONFIG, or no file", "c"),
  parts: Flags.optionalText("parts", "module with your own parts, such as logins and rights; default: EFFECTMQ_PARTS, or none"),
  dataDir: Flags.optionalText("data-dir", `data directory, short for --set data.dir=DIR; default: ${defaults["data.dir"]}`),
  port: Flags.optionalInteger("port", `MQTT port, short for --set mqtt.tcp.port=N; default: ${defaults["mqtt.tcp.port"]}`, "p"),
  set: Flags.repeatedText("set", "a setting as key=value; effectmq config show lists the keys")
}

export interface SettingsChoice {
  readonly config: Option.Option<string>
  readonly parts: Option.Option<string>
  readonly dataDir: Option.Option<string>
  readonly port: Option.Option<number>
  readonly set: ReadonlyArray<string>
}

/** Node's own errors need no stack. The first frame of any other error is the place in the user's code. */
const describeFailure = (error: unknown): string => {
  if (!(error instanceof Error)) return String(error)
  const place = /^(?:\s+at .*?)?((?:file:\/\/)?\/[^\n]*?:\d+)(?::\d+)?\)?$/m.exec(error.stack ?? "")?.[1]
  return place === undefined || /\/(effectmq|server)\/dist\//.test(place) ? error.message : `${error.message} (${place})`
}

/** Undefined if no module is named. Node runs the module only once, however often this is called. */
export const loadParts = (
  choice: Pick<SettingsChoice, "parts">
): Effect.Effect<{ readonly path: string; readonly options: ServerOptions } | undefined, CliFailure> =>
  Effect.gen(function* () {
    const path = Option.getOrUndefined(choice.parts) ?? process.env["EFFECTMQ_PARTS"]
    if (path === undefined) return undefined
    // An unset variable in a script must not start a broker without its logins and rights.
    if (path.trim() === "") return yield* usage("--parts or EFFECTMQ_PARTS is empty: name a module, or leave it out")
    const loader = yield* Effect.promise(() => import("@effectmq/server/presets/loadParts"))
    const options = yield* Effect.tryPromise({
      try: () => loader.loadParts(path),
      catch: (error) => usage(`the parts in ${path} cannot be loaded: ${describeFailure(error)}`)
    })
    return { path, options }
  })

export const loadSettings = (choice: SettingsChoice): Effect.Effect<Resolved, CliFailure, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const { load } = yield* Effect.promise(() => import("@effectmq/server/ConfigFile"))
    const path = Option.getOrUndefined(choice.config) ?? process.env["EFFECTMQ_CONFIG"]
    const short = (key: string, given: Option.Option<string | number>) =>
      Option.match(given, { onNone: () => [], onSome: (value) => [`${key}=${value}`] })
    const flags = [...short("data.dir", choice.dataDir), ...short("mqtt.tcp.port", choice.port), ...choice.set]
    const own = yield* loadParts(choice)
    const parts = own && { path: own.path, content: own.options.settings }
    return yield* Effect.mapError(load({ path, parts, environment: process.env, flags }), (error) => usage(error.message))
  })
