/**
 * A user's own parts and settings. `Presets.server`, `effectmq start --parts`, the test broker and the simulator all take them in this form.
 */
import type { Settings } from "@effectmq/schemas/config/Settings"
import { Authenticator } from "@effectmq/security/Authenticator"
import { Authorizer } from "@effectmq/security/Authorizer"
import { Bans } from "@effectmq/security/Bans"
import type { ShardEngine } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Predicate from "effect/Predicate"
import type * as Server from "../Server.js"
import type { PartError } from "../ServerTypes.js"

/** The server's own parts that a replacement may use. */
export type ServerParts = Layer.Services<Server.Replaced>

/** It provides `A` in place of the server's own. It may use that, the server's other parts, and the user's services `R`. */
export type Part<A, R = never> = Layer.Layer<A, PartError, ServerParts | R>

export type Engine<R = never> = Layer.Layer<ShardEngine, StorageError, R>

export interface ServerOptions<
  Authenticating = Part<Authenticator>,
  Authorizing = Part<Authorizer>,
  Banning = Part<Bans>,
  Storing = Engine,
  Intercepting = Part<never>
> {
  /** The keys of docs/reference/configuration.md. */
  readonly settings?: Partial<Settings>
  /** Default: all. */
  readonly protocols?: ReadonlyArray<Server.ServerProtocol>
  readonly authenticator?: Authenticating
  readonly authorizer?: Authorizing
  readonly bans?: Banning
  /** Engines in addition to the built-in ones. A topic chooses an engine by its name. */
  readonly engines?: ReadonlyArray<Storing>
  readonly interceptors?: ReadonlyArray<Intercepting>
}

const listOf = (isItem: (item: unknown) => boolean) => (value: unknown) => Array.isArray(value) && value.every(isItem)

const checksByOption: ReadonlyMap<string, readonly [expected: string, isValid: (value: unknown) => boolean]> = new Map([
  ["settings", ["an object with configuration keys", Predicate.isObject]],
  ["protocols", ["a list of protocols, such as Mqtt.registration", listOf(Predicate.hasProperty("start"))]],
  ["authenticator", ["a Layer, such as Presets.passwords(check)", Layer.isLayer]],
  ["authorizer", ["a Layer", Layer.isLayer]],
  ["bans", ["a Layer", Layer.isLayer]],
  ["engines", ["a list of Layers", listOf(Layer.isLayer)]],
  ["interceptors", ["a list of Layers, such as Interceptor.layer(interceptor)", listOf(Layer.isLayer)]]
])

export const optionNames: ReadonlyArray<string> = [...checksByOption.keys()]

/** Node runs TypeScript without checking it, and a mistyped option would silently leave the built-in part in force. */
export function assertParts(given: unknown): asserts given is ServerOptions {
  if (!Predicate.isObject(given) || Effect.isEffect(given) || Layer.isLayer(given) || Predicate.isPromiseLike(given))
    throw new TypeError("the parts must be an object with the options of Presets.server")
  for (const [name, value] of Object.entries(given)) {
    const check = checksByOption.get(name)
    if (check === undefined) throw new TypeError(`${name} is not an option; the options are ${optionNames.join(", ")}`)
    const [expected, isValid] = check
    if (value !== undefined && !isValid(value)) throw new TypeError(`the option ${name} must be ${expected}`)
  }
}

const providing = (option: string, key: string, part: Part<never> | undefined): Server.Replaced =>
  Layer.tap(part ?? Layer.empty, ({ mapUnsafe }) =>
    part === undefined || mapUnsafe.has(key)
      ? Effect.void
      : Effect.fail({ message: `the Layer in the option ${option} does not provide the service ${key}` })
  )

export const replacedBy = ({ authenticator, authorizer, bans, interceptors = [] }: ServerOptions): Server.Replaced =>
  Layer.mergeAll(
    providing("authenticator", Authenticator.key, authenticator),
    providing("authorizer", Authorizer.key, authorizer),
    providing("bans", Bans.key, bans),
    ...interceptors
  )

/** The same parts as options of `Main.run`. */
export const runOptionsOf = (parts: ServerOptions) => ({
  replaced: replacedBy(parts),
  ...(parts.protocols && { protocols: parts.protocols }),
  ...(parts.engines && { engines: parts.engines })
})
