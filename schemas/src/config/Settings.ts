/**
 * From file, environment and flags to settings: flags win over environment, environment over file, file over defaults. What the
 * cluster's metadata says goes over all of them: see `DynamicSettings`.
 *
 * Pure: the caller reads the file and the environment. All problems are found at once. A settings value has every key.
 */
import * as Result from "effect/Result"
import { isObject } from "effect/Predicate"
import { containsSecret, isSecretName } from "./Redaction.js"
import { ConfigError, mask } from "./ConfigError.js"
import type { ConfigProblem, Source } from "./ConfigError.js"
import { judge, valueOfText } from "./Key.js"
import type { Key } from "./Key.js"
import { keys } from "./Keys.js"
import { nearest } from "./Nearest.js"
import { type Environment, resolvePlaceholders } from "./Placeholders.js"
import type { KeyName, Resolved, Settings } from "./Resolved.js"
import { retiredKeys } from "./retiredKeys.js"
import { isSecurityKey } from "./SecurityKeys.js"
import { contradictions } from "./Contradictions.js"
import { otelSettings } from "./TracingKeys.js"

export type { KeyName, Resolved, Settings }

export const keyNames = Object.keys(keys) as ReadonlyArray<KeyName>

const definitions: Readonly<Record<string, Key<unknown>>> = keys as Readonly<Record<string, Key<unknown>>>

/** The definition behind a name; undefined for an unknown one. */
export const keyNamed = (name: string): Key<unknown> | undefined =>
  Object.hasOwn(definitions, name) ? definitions[name] : undefined

const environmentPrefix = "EFFECTMQ_"

/** `mqtt.session.expirySecondsMax` is `EFFECTMQ_MQTT_SESSION_EXPIRY_SECONDS_MAX`. */
export const environmentNameOf = (name: string): string =>
  environmentPrefix +
  name
    .replace(/([a-z0-9])([A-Z])/g, "$1_$2")
    .replace(/\./g, "_")
    .toUpperCase()

const keyByEnvironmentName: ReadonlyMap<string, KeyName> = new Map(keyNames.map((name) => [environmentNameOf(name), name]))

/** Variables with our prefix that are no configuration keys: the command line reads them. */
export const reservedEnvironmentNames: Readonly<Record<string, string>> = {
  EFFECTMQ_CONFIG: "path of the configuration file, where `--config` is not given",
  EFFECTMQ_PARTS: "path of the module with your own parts, where `--parts` is not given",
  EFFECTMQ_ADMIN_URL: "admin API URL for the command line, such as http://127.0.0.1:9644",
  EFFECTMQ_ADMIN_PINNED_CERT_FILE:
    "PEM file of the only certificate that the command line accepts from the admin API, under any host name",
  EFFECTMQ_ADMIN_PASSWORD: "password of the user that `effectmq mcp --user` signs in as",
  EFFECTMQ_MQTT_URL: "broker URL for `effectmq pub` and `effectmq sub`, such as mqtt://127.0.0.1:1883"
}

export interface SettingsInput {
  /** The settings in the module of `--parts`. The file overrides them. */
  readonly parts?: { readonly path: string; readonly content: unknown } | undefined
  /** The parsed configuration file. */
  readonly file?: { readonly path: string; readonly content: unknown } | undefined
  readonly environment?: Environment | undefined
  /** `key=value` each, as given with `--set`; a later one wins. */
  readonly flags?: ReadonlyArray<string>
}

interface Given {
  readonly value: unknown
  readonly source: Source
}

export { mask }

/** Whether the last word of an unknown key or variable announces a secret, as in `mqtt.password` or `EFFECTMQ_TLS_KEY`. */
const namesSecret = (name: string): boolean => {
  const word = name.split(/[._]/).at(-1) as string
  return isSecretName(word) || /key$/i.test(word)
}

/** The form of a master key: 32 bytes in Base64 or in hexadecimal digits. */
const masterKey = /(^|\s)([\w+/-]{43}=|[\da-f]{64})(\s|$)/i

/** Other errors quote the name of a file, so a secret must not get that far. */
const isMisplacedSecret = (name: KeyName, value: unknown): boolean =>
  typeof value === "string" && (containsSecret(value) || (name.endsWith("File") && masterKey.test(value)))

export const unknownKey = (name: string, source: Source, value: unknown): ConfigProblem => {
  const behaviour = retiredKeys.get(name)
  if (behaviour !== undefined)
    return { key: name, source, value, expected: `no value, because the key is retired: ${behaviour}`, suggestion: undefined }
  const suggestion = nearest(name, keyNames)
  // The value of a mistyped secret is a secret as well.
  const secret = namesSecret(name) || (suggestion !== undefined && definitions[suggestion]?.secret === true)
  return { key: name, source, value: secret ? mask : value, expected: "a known key", suggestion }
}

const fromFile = (path: string, content: unknown, problems: Array<ConfigProblem>): Map<string, Given> => {
  const given = new Map<string, Given>()
  const source: Source = { kind: "file", name: path }
  const walk = (node: Readonly<Record<string, unknown>>, prefix: string) => {
    for (const [part, value] of Object.entries(node)) {
      const name = prefix === "" ? part : `${prefix}.${part}`
      if (keyNamed(name) !== undefined) {
        const shown = keyNamed(name)?.secret === true || isMisplacedSecret(name as KeyName, value) ? mask : value
        if (given.has(name))
          problems.push({ key: name, source, value: shown, expected: "the key only once", suggestion: undefined })
        if (value !== null || isSecurityKey(name)) given.set(name, { value, source })
      } else if (isObject(value)) {
        walk(value, name)
      } else if (value !== null || !keyNames.some((known) => known.startsWith(`${name}.`))) {
        problems.push(unknownKey(name, source, value))
      }
    }
  }
  if (isObject(content)) walk(content, "")
  else if (content !== null && content !== undefined) {
    // The file may be a key or a token that was named by mistake.
    problems.push({ key: "(file)", source, value: mask, expected: "a mapping of keys to values", suggestion: undefined })
  }
  return given
}

const fromEnvironment = (
  environment: Readonly<Record<string, string | undefined>>,
  problems: Array<ConfigProblem>
): Map<string, Given> => {
  const given = new Map<string, Given>()
  for (const [variable, value] of Object.entries(environment)) {
    if (value === undefined || !variable.startsWith(environmentPrefix) || Object.hasOwn(reservedEnvironmentNames, variable))
      continue
    const source: Source = { kind: "environment", name: variable }
    const name = keyByEnvironmentName.get(variable)
    const retired = retiredKeys.keys().find((key) => environmentNameOf(key) === variable)
    if (name !== undefined) {
      given.set(name, { value: valueOfText(keys[name] as Key<unknown>, value), source })
    } else if (retired !== undefined) {
      problems.push(unknownKey(retired, source, value))
    } else {
      const suggestion = nearest(variable, keyByEnvironmentName.keys())
      const meant = suggestion === undefined ? undefined : keyByEnvironmentName.get(suggestion)
      const secret = namesSecret(variable) || (meant !== undefined && keys[meant].secret)
      problems.push({ key: variable, source, value: secret ? mask : value, expected: "a known key", suggestion })
    }
  }
  return given
}

const fromOtel = (environment: Readonly<Record<string, string | undefined>>): Map<string, Given> =>
  new Map(
    otelSettings(environment).map(({ key, value, variable }) => [key, { value, source: { kind: "environment", name: variable } }])
  )

const fromFlags = (flags: ReadonlyArray<string>, problems: Array<ConfigProblem>): Map<string, Given> => {
  const given = new Map<string, Given>()
  for (const flag of flags) {
    const at = flag.indexOf("=")
    // In a flag such as `admin.token:VALUE`, the value must not be quoted as a part of the name.
    const name = (at < 0 ? flag : flag.slice(0, at)).trim().replace(/[\s:].*/s, "...")
    const source: Source = { kind: "flag", name: `--set ${name}` }
    const definition = keyNamed(name)
    const value = flag.slice(at + 1)
    if (at < 0) problems.push({ key: name, source, value: undefined, expected: "key=value", suggestion: undefined })
    else if (definition === undefined) problems.push(unknownKey(name, source, value))
    else given.set(name, { value: valueOfText(definition, value), source })
  }
  return given
}

/** Judges one value of one key, from wherever. */
export const resolveOne = (name: KeyName, value: unknown, source: Source): Result.Result<unknown, ConfigProblem> => {
  const definition = keys[name] as Key<unknown>
  if (isSecurityKey(name) && (value === null || (typeof value === "string" && value.trim() === ""))) {
    const expected = `${definition.expected}; a security setting cannot be empty, so remove the key if you want its default`
    return Result.fail({ key: name, source, value, expected, suggestion: undefined })
  }
  if (!definition.secret && isMisplacedSecret(name, value)) {
    const expected = name.endsWith("File")
      ? "the name of a file, and not its content"
      : `${definition.expected}, and not a secret`
    return Result.fail({ key: name, source, value: mask, expected, suggestion: undefined })
  }
  return Result.mapError(judge(definition, value), (where) => ({
    key: name,
    source,
    value: definition.secret ? mask : value,
    expected: where === "" ? definition.expected : `${definition.expected} (${where})`,
    suggestion: undefined
  }))
}

/** The same for a value that may contain placeholders. Without an environment, they are refused. */
export const resolveWritten = (
  name: KeyName,
  { source, value }: Given,
  environment: Environment | undefined
): Result.Result<unknown, ConfigProblem> => {
  const definition = keys[name] as Key<unknown>
  const resolved = resolvePlaceholders(value, { name, isSecret: definition.secret, environment })
  if (Result.isFailure(resolved)) {
    const shown = definition.secret || isMisplacedSecret(name, value) ? mask : value
    return Result.fail({ key: name, source, value: shown, expected: resolved.failure, suggestion: undefined })
  }
  // A variable holds text, also for a number or a list.
  const text = resolved.success
  return resolveOne(name, typeof text === "string" && text !== value ? valueOfText(definition, text) : text, source)
}

export const resolve = (input: SettingsInput): Result.Result<Resolved, ConfigError> => {
  const problems: Array<ConfigProblem> = []
  // A wrong value is reported even where a stronger source hides it.
  const layers = [
    fromOtel(input.environment ?? {}),
    ...[input.parts, input.file].flatMap((file) => (file === undefined ? [] : [fromFile(file.path, file.content, problems)])),
    fromEnvironment(input.environment ?? {}, problems),
    fromFlags(input.flags ?? [], problems)
  ]
  const settings: Record<string, unknown> = {}
  const sources: Record<string, Source> = {}
  for (const name of keyNames) {
    settings[name] = keys[name].fallback
    sources[name] = { kind: "default", name: "" }
    for (const [at, layer] of layers.entries()) {
      const given = layer.get(name)
      if (given === undefined) continue
      // A file may name a secret without a value and leave that to the environment or a flag. The default does not apply then.
      const isLeftOpen = given.value === null && given.source.kind === "file"
      if (isLeftOpen && layers.slice(at + 1).some((stronger) => stronger.has(name))) continue
      const judged = resolveWritten(name, given, input.environment)
      if (Result.isFailure(judged)) problems.push(judged.failure)
      else {
        settings[name] = judged.success
        sources[name] = given.source
      }
    }
  }
  const { retired, wrong } = Object.groupBy(problems, ({ key }) => (retiredKeys.has(key) ? "retired" : "wrong"))
  if (wrong !== undefined) return Result.fail(new ConfigError({ problems: wrong }))
  const resolved: Resolved = {
    settings: settings as Settings,
    sources: sources as Record<KeyName, Source>,
    ...(retired && { retired })
  }
  const clashes = contradictions(resolved)
  return clashes.length > 0 ? Result.fail(new ConfigError({ problems: clashes })) : Result.succeed(resolved)
}

/** Every default. */
export const defaults: Settings = Object.fromEntries(keyNames.map((name) => [name, keys[name].fallback])) as Settings

/** Defaults with some keys set: for tests and for composing in code. */
export const settingsWith = (overrides: Partial<Settings>): Settings => ({ ...defaults, ...overrides })

/** The keys that the file, the environment or a flag gives. */
export const configuredKeysOf = ({ retired = [], sources }: Resolved): ReadonlySet<string> =>
  new Set([...keyNames.filter((name) => sources[name].kind !== "default"), ...retired.map(({ key }) => key)])
