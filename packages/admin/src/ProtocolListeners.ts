/**
 * Where a protocol with a plain and a TLS port listens, from the settings.
 *
 * Clients are told `localhost` or an address, and try IPv6 first where they can: beside the IPv4 address the same port is opened on `::1`,
 * where this machine has that. While nobody has configured any authentication, nothing listens beyond this machine. A port that no setting names
 * gives way to whoever has it already.
 */
import { defaultConnectionOptions } from "@effectmq/network/ConnectionOptions"
import type { IfUnavailable } from "@effectmq/network/ListenWhereFree"
import type { ListenerLimits, TcpListenOptions, TlsListenOptions } from "@effectmq/network/ListenOptions"
import type { TlsOptions } from "@effectmq/network/TlsOptions"
import type { ListenerProtocol } from "@effectmq/schemas/config/ListenerKeys"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import * as Data from "effect/Data"
import * as Either from "effect/Either"
import { connectionRate, proxyOptions, tlsOptions } from "./ListenerSettings.js"
import { isLoopback } from "@effectmq/network/Loopback"

export class OpenBeyondLoopback extends Data.TaggedError("OpenBeyondLoopback")<{
  readonly key: string
  readonly host: string
}> {
  override get message(): string {
    return (
      `${this.key} is ${this.host}, and nobody has configured who may connect: everybody who reaches that address could. ` +
      `Start without it, add a user (effectmq user add NAME) and start again; or let everybody in with auth.allowAnonymous=true.`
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

/** `open`: nobody has configured any authentication. */
export const protocolListeners = <P extends ListenerProtocol>(
  protocol: P,
  { settings, sources }: Resolved,
  open: boolean,
  { outputBytesMax, rate }: ListenerLimits
): Either.Either<ReadonlyArray<ProtocolListener>, OpenBeyondLoopback> =>
  Either.gen(function* () {
    const listeners: Array<ProtocolListener> = []
    const add = function* (name: `${P}.tcp` | `${P}.tls`, tls: TlsOptions | undefined) {
      const key = `${name}.host` as const
      const given = settings[key]
      if (open && given !== undefined && !isLoopback(given)) {
        return yield* Either.left(new OpenBeyondLoopback({ key, host: given }))
      }
      const portSetting = `${name}.port` as const
      const port = settings[portSetting]
      const at = (host: string, ifUnavailable: IfUnavailable) => {
        const common = {
          host,
          port,
          portSetting,
          outputBytesMax,
          rate,
          ifUnavailable,
          proxyProtocol: proxyOptions(protocol, settings)
        }
        const options = tls === undefined ? { kind: "tcp" as const, ...common } : { kind: "tls" as const, ...common, tls }
        listeners.push(options)
      }
      at(given ?? (open ? "127.0.0.1" : "0.0.0.0"), sources[portSetting].kind === "default" ? "warn" : "fail")
      if (given === undefined && port !== 0) at("::1", "ignore")
      return undefined
    }
    if (settings[`${protocol}.tcp.enabled`]) yield* add(`${protocol}.tcp`, undefined)
    const tls = tlsOptions(protocol, settings)
    if (settings[`${protocol}.tls.enabled`] && tls !== undefined) yield* add(`${protocol}.tls`, tls)
    return listeners
  })
