/**
 * Options of the commands that read the configuration, and how they read it.
 */
import process from "node:process"
import { defaults, type Resolved } from "@effectmq/schemas/config/Settings"
import * as Options from "@effect/cli/Options"
import type * as FileSystem from "@effect/platform/FileSystem"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { CliFailure } from "./CliFailure.js"
import { usage } from "./CliFailure.js"

export const settingsOptions = {
  config: Options.text("config").pipe(
    Options.withAlias("c"),
    Options.withDescription("configuration file, YAML or JSON; default: EFFECTMQ_CONFIG, or no file"),
    Options.optional
  ),
  dataDir: Options.text("data-dir").pipe(
    Options.withDescription(`data directory, short for --set data.dir=DIR; default: ${defaults["data.dir"]}`),
    Options.optional
  ),
  port: Options.integer("port").pipe(
    Options.withAlias("p"),
    Options.withDescription(`MQTT port, short for --set mqtt.tcp.port=N; default: ${defaults["mqtt.tcp.port"]}`),
    Options.optional
  ),
  set: Options.text("set").pipe(
    Options.withDescription("a setting as key=value; effectmq config show lists the keys"),
    Options.repeated
  )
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
