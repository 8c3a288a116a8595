/**
 * Options of the commands that read the configuration, and how they read it.
 */
import process from "node:process"
import { defaults, type Resolved } from "@effectmq/schemas/config/Settings"
import type * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { CliFailure } from "../CliFailure.js"
import { usage } from "../CliFailure.js"
import * as Flags from "./Flags.js"

export const settingsOptions = {
  config: Flags.optionalText("config", "configuration file, YAML or JSON; default: EFFECTMQ_CONFIG, or no file", "c"),
  dataDir: Flags.optionalText("data-dir", `data directory, short for --set data.dir=DIR; default: ${defaults["data.dir"]}`),
  port: Flags.optionalInteger("port", `MQTT port, short for --set mqtt.tcp.port=N; default: ${defaults["mqtt.tcp.port"]}`, "p"),
  set: Flags.repeatedText("set", "a setting as key=value; effectmq config show lists the keys")
}

export interface SettingsChoice {
  readonly config: Option.Option<string>
  readonly dataDir: Option.Option<string>
  readonly port: Option.Option<number>
  readonly set: ReadonlyArray<string>
}

export const loadSettings = (choice: SettingsChoice): Effect.Effect<Resolved, CliFailure, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const { load } = yield* Effect.promise(() => import("@effectmq/server/ConfigFile"))
    const path = Option.getOrUndefined(choice.config) ?? process.env["EFFECTMQ_CONFIG"]
    const short = (key: string, given: Option.Option<string | number>) =>
      Option.match(given, { onNone: () => [], onSome: (value) => [`${key}=${value}`] })
    const flags = [...short("data.dir", choice.dataDir), ...short("mqtt.tcp.port", choice.port), ...choice.set]
    return yield* Effect.mapError(load({ path, environment: process.env, flags }), (error) => usage(error.message))
  })
