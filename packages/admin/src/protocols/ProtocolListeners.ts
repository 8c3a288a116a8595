/**
 * Where a protocol with a plain and a TLS port listens, from the settings.
 *
 * Clients are told `localhost` or an address, and try IPv6 first where they can: beside the IPv4 address the same port is opened on `::1`,
 * where this machine has that. While nobody has configured any authentication, nothing listens beyond this machine. A port that no setting names
 * gives way to whoever has it already.
 */
import { defaultConnectionOptions } from "@effectmq/network/connections/ConnectionOptions"
import type { IfUnavailable } from "@effectmq/network/clients/ListenWhereFree"
import type { ListenerLimits, TcpListenOptions, TlsListenOptions } from "@effectmq/network/listeners/ListenOptions"
import type { ListenerProtocol } from "@effectmq/schemas/config/ListenerKeys"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import * as Data from "effect/Data"
import * as Result from "effect/Result"
import { connectionRate, proxyOptions, tlsOptions } from "./ListenerSettings.js"
import { isLoopback } from "@effectmq/network/sockets/Loopback"

export class OpenBeyondLoopback extends Data.TaggedError("OpenBeyondLoopback")<{
  readonly key: string
  readonly host: string
}> {
  override get message(): string {
    return (
      `${this.key} is ${this.host}, but no authentication is configured, so anyone who can reach that address could connect. ` +
      `Start without it, add a user (effectmq user add NAME) and restart; or accept anonymous clients with auth.allowAnonymous=true.`
    )
  }
}

/** `answerBytesMax`: there is room for two of the largest answers, so that a reader of normal speed is never ended for them. */
export const protocolLimits = (settings: Settings, answerBytesMax: number): ListenerLimits => ({
  connectTimeoutMs: defaultConnectionOptions.connectTimeoutMs,
  rate: connectionRate(settings),
  outputBytesMax: 2 * answerBytesMax + 64 * 1024 * 1024,
  messageBytesMax: Number.POSITIVE_INFINITY
})

export type ProtocolListener = (TcpListenOptions | TlsListenOptions) & { readonly ifUnavailable?: IfUnavailable }

/** A port that the settings ask for. */
export interface WantedPort {
  /** Undefined: the default addresses. */
  readonly host: string | undefined
  readonly port: number
  /** The settings that errors name. */
  readonly hostSetting: string
  readonly portSetting: string
  readonly tls: TlsListenOptions["tls"] | undefined
  readonly ifUnavailable: IfUnavailable
}

/** The listeners of one port. `open`: no authentication is configured. */
export const portListeners = (
  protocol: ListenerProtocol,
  { host: given, hostSetting, ifUnavailable, port, portSetting, tls }: WantedPort,
  settings: Settings,
  open: boolean,
  { outputBytesMax, rate }: ListenerLimits
): Result.Result<ReadonlyArray<ProtocolListener>, OpenBeyondLoopback> => {
  if (open && given !== undefined && !isLoopback(given))
    return Result.fail(new OpenBeyondLoopback({ key: hostSetting, host: given }))
  const host = given ?? (open ? "127.0.0.1" : "0.0.0.0")
  const common = { host, port, portSetting, outputBytesMax, rate, ifUnavailable, proxyProtocol: proxyOptions(protocol, settings) }
  const first: ProtocolListener = tls === undefined ? { kind: "tcp", ...common } : { kind: "tls", ...common, tls }
  return Result.succeed(given === undefined && port !== 0 ? [first, { ...first, host: "::1", ifUnavailable: "ignore" }] : [first])
}

/** Those of one transport, whose settings begin with `name`. `open`: nobody has configured any authentication. */
export const transportListeners = <P extends ListenerProtocol>(
  protocol: P,
  name: `${P}.tcp` | `${P}.tls` | "amqp.ws" | "amqp.wss",
  { settings, sources }: Resolved,
  open: boolean,
  limits: ListenerLimits
): Result.Result<ReadonlyArray<ProtocolListener>, OpenBeyondLoopback> => {
  const isSecure = /\.(tls|wss)$/.test(name)
  const tls = isSecure ? tlsOptions(protocol, settings) : undefined
  if (!settings[`${name}.enabled` as const] || (isSecure && tls === undefined)) return Result.succeed([])
  const hostSetting = `${name}.host` as const
  const portSetting = `${name}.port` as const
  const wanted: WantedPort = {
    host: settings[hostSetting],
    port: settings[portSetting],
    hostSetting,
    portSetting,
    tls,
    ifUnavailable: sources[portSetting].kind === "default" ? "warn" : "fail"
  }
  return portListeners(protocol, wanted, settings, open, limits)
}

/** `open`: nobody has configured any authentication. */
export const protocolListeners = <P extends ListenerProtocol>(
  protocol: P,
  atStart: Resolved,
  open: boolean,
  limits: ListenerLimits
): Result.Result<ReadonlyArray<ProtocolListener>, OpenBeyondLoopback> =>
  Result.map(
    Result.all([
      transportListeners(protocol, `${protocol}.tcp`, atStart, open, limits),
      transportListeners(protocol, `${protocol}.tls`, atStart, open, limits)
    ]),
    (all) => all.flat()
  )
