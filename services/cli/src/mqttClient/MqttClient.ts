/**
 * How `pub` and `sub` reach the broker: their common options, and a connection of the `mqtt` client.
 */
import process from "node:process"
import * as Flag from "effect/cli/Flag"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import type { Scope } from "effect/Scope"
import type { IClientOptions, MqttClient } from "mqtt"
import type { CliFailure } from "../CliFailure.js"
import { failed, unreachable, usage } from "../CliFailure.js"
import * as Flags from "../options/Flags.js"
import { mqttReason } from "./MqttReasons.js"

const connectTimeoutMs = 10_000

export const mqttOptions = {
  broker: Flags.optionalText(
    "broker",
    "broker URL: mqtt://, mqtts://, ws:// or wss://; default: EFFECTMQ_MQTT_URL, or mqtt://127.0.0.1:1883"
  ).pipe(Flag.withAlias("b")),
  host: Flags.optionalText("host", "broker host, instead of --broker; also -h HOST; default: 127.0.0.1"),
  port: Flags.optionalInteger("port", "broker port; default: 1883, or 8883 with TLS", "p"),
  user: Flags.optionalText("user", "user name; default: none").pipe(Flag.withAlias("u")),
  password: Flag.Redacted("password").pipe(Flag.withAlias("P"), Flag.withDescription("password; default: none"), Flag.optional),
  id: Flags.optionalText("id", "client id; default: assigned by the broker").pipe(Flag.withAlias("i")),
  caFile: Flags.optionalText("ca-file", "PEM file of the CAs to verify the broker's certificate with; default: Node's CAs"),
  certFile: Flags.optionalText("cert-file", "PEM file of a client certificate; default: none"),
  keyFile: Flags.optionalText("key-file", "PEM file of the client certificate's key; default: none"),
  protocol: Flag.Literals("protocol", ["3.1.1", "5"]).pipe(Flag.withDescription("MQTT version"), Flag.withDefault("5" as const))
}

export interface MqttTarget {
  readonly broker: Option.Option<string>
  readonly host: Option.Option<string>
  readonly port: Option.Option<number>
  readonly user: Option.Option<string>
  readonly password: Option.Option<Redacted.Redacted>
  readonly id: Option.Option<string>
  readonly caFile: Option.Option<string>
  readonly certFile: Option.Option<string>
  readonly keyFile: Option.Option<string>
  readonly protocol: "3.1.1" | "5"
}

export const readBytes = (path: string): Effect.Effect<Buffer, CliFailure, FileSystem.FileSystem> =>
  Effect.flatMap(FileSystem.FileSystem, (files) =>
    Effect.mapBoth(files.readFile(path), {
      onFailure: (error) => usage(`${path} cannot be read: ${error.message}`),
      onSuccess: (bytes) => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    })
  )

const fileOf = (path: Option.Option<string>) => Option.match(path, { onNone: () => Effect.succeed(undefined), onSome: readBytes })

const unreachableCodes = new Set([
  "ECONNREFUSED",
  "ENOTFOUND",
  "ETIMEDOUT",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "ECONNRESET",
  "EAI_AGAIN"
])

const failureOf = (url: string, error: Error & { readonly code?: unknown }): CliFailure => {
  const causes = error instanceof AggregateError ? error.errors : [error]
  const missing =
    causes.some((cause: { code?: unknown }) => unreachableCodes.has(String(cause.code))) || /timeout/i.test(error.message)
  const words = error.message === "" ? causes.map((cause: Error) => cause.message).join(", ") : error.message
  return missing ? unreachable(`no broker answers at ${url}: ${words}`) : failed(words)
}

/** The address that the options name: a URL, or a host with or without a port. */
export const addressOf = (
  { broker, host, port }: Pick<MqttTarget, "broker" | "host" | "port">,
  isSecure = false
): string | undefined => {
  const wanted = Option.getOrUndefined(Option.orElse(broker, () => host))
  const url =
    wanted ?? (Option.isSome(port) ? "127.0.0.1" : (process.env["EFFECTMQ_MQTT_URL"] ?? `127.0.0.1:${isSecure ? 8883 : 1883}`))
  // An IPv6 address without brackets has no port.
  const bare = /^[0-9a-f]*:[0-9a-f:.]*$/i.test(url) && url.split(":").length > 2 ? `[${url}]` : url
  const whole = /^[a-z]+:\/\//i.test(bare) ? bare : `${isSecure ? "mqtts" : "mqtt"}://${bare}`
  if (!/^(mqtts?|wss?|tcp|ssl):\/\/[^/]/i.test(whole) || !URL.canParse(whole)) return undefined
  if (Option.isNone(port)) return whole
  const parsed = new URL(whole)
  parsed.port = String(port.value)
  return parsed.href
}

/** A client that was let in; ended with its scope. It does not come back by itself. */
export const connect = (
  target: MqttTarget,
  more: IClientOptions = {},
  prepare: (unconnected: MqttClient) => void = () => {}
): Effect.Effect<MqttClient, CliFailure, Scope | FileSystem.FileSystem> =>
  Effect.gen(function* () {
    if (Option.isSome(target.broker) && Option.isSome(target.host))
      return yield* Effect.fail(usage("use either --broker or --host, not both"))
    if (Option.isSome(target.port) && !(target.port.value >= 1 && target.port.value <= 65535)) {
      return yield* Effect.fail(usage(`--port ${target.port.value}: expected 1 to 65535`))
    }
    const isSecure = Option.isSome(target.caFile) || Option.isSome(target.certFile)
    const url = addressOf(target, isSecure)
    if (url === undefined) {
      const said = Option.getOrElse(
        Option.orElse(target.broker, () => target.host),
        () => process.env["EFFECTMQ_MQTT_URL"]
      )
      return yield* Effect.fail(usage(`invalid broker address: ${said}`))
    }
    const withPath = /^wss?:\/\/[^/]+\/?$/.test(url) ? `${url.replace(/\/$/, "")}/mqtt` : url
    const ca = yield* fileOf(target.caFile)
    const cert = yield* fileOf(target.certFile)
    const key = yield* fileOf(target.keyFile)
    const { connect: mqttConnect } = yield* Effect.promise(() => import("./MqttLibrary.js"))
    const options: IClientOptions = {
      protocolVersion: target.protocol === "5" ? 5 : 4,
      clientId: Option.getOrElse(target.id, () => ""),
      clean: true,
      reconnectPeriod: 0,
      connectTimeout: connectTimeoutMs,
      ...(Option.isSome(target.user) ? { username: target.user.value } : {}),
      ...(Option.isSome(target.password) ? { password: Redacted.value(target.password.value) } : {}),
      ...(ca === undefined ? {} : { ca }),
      ...(cert === undefined ? {} : { cert }),
      ...(key === undefined ? {} : { key }),
      ...more
    }
    const client = yield* Effect.acquireRelease(
      Effect.sync(() => {
        // The library calls `url.parse`. That would print a warning about which the user can do nothing.
        Reflect.set(process, "noDeprecation", true)
        const made = mqttConnect(withPath, options)
        // Errors are told to whoever waits; without a listener one would end the process.
        made.on("error", () => {})
        prepare(made)
        return made
      }),
      // A polite end waits for acknowledgements, which do not come after a failure.
      (made, exit) =>
        Effect.promise(() =>
          made.endAsync((Exit.isFailure(exit) && Object.keys(made.outgoing).length > 0) || !made.connected).catch(() => undefined)
        )
    )
    yield* Effect.callback<void, CliFailure>((resume) => {
      // The library's error for a refusal has the code, but not the broker's explanation.
      client.once("packetreceive", (packet) => {
        if (packet.cmd !== "connack") return
        const code = packet.reasonCode ?? packet.returnCode ?? 0
        if (code === 0) return
        resume(
          Effect.fail(failed(`the broker refused the connection: ${mqttReason(code, packet.properties?.reasonString).words}`))
        )
      })
      client.once("connect", () => resume(Effect.void))
      client.once("error", (error) => resume(Effect.fail(failureOf(url, error))))
      client.once("close", () => resume(Effect.fail(unreachable(`${url} closed the connection`))))
    })
    return client
  })

/** What the client library rejected, in its words. */
export const rejected = (error: unknown): CliFailure => failed(error instanceof Error ? error.message : String(error))
