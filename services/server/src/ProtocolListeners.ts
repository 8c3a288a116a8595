/**
 * Where AMQP and Kafka listen, from the settings.
 *
 * Clients are told `localhost` or an address, and try IPv6 first where they can: beside the IPv4 address the same port is opened on `::1`,
 * where this machine has that. While nobody has configured any authentication, nothing listens beyond this machine. A port that no setting names
 * gives way to whoever has it already.
 */
import type { IfUnavailable } from "@effectmq/network/ListenWhereFree"
import type { ListenerLimits, TcpListenOptions, TlsListenOptions } from "@effectmq/network/ListenOptions"
import type { TlsOptions } from "@effectmq/network/TlsOptions"
import type { Resolved } from "@effectmq/schemas/config/Settings"
import * as Either from "effect/Either"
import { proxyOptions, tlsOptions } from "./ListenerSettings.js"
import { isLoopback } from "@effectmq/network/Loopback"
import { OpenBeyondLoopback } from "./MqttListeners.js"

type Protocol = "amqp" | "kafka"

export interface NamedProtocolListener<P extends Protocol> {
  readonly name: `${P}.tcp` | `${P}.tls`
  readonly options: (TcpListenOptions | TlsListenOptions) & { readonly ifUnavailable?: IfUnavailable }
}

/** `open`: nobody has configured any authentication. */
export const protocolListeners = <P extends Protocol>(
  protocol: P,
  { settings, sources }: Resolved,
  open: boolean,
  { outputBytesMax, rate }: ListenerLimits
): Either.Either<ReadonlyArray<NamedProtocolListener<P>>, OpenBeyondLoopback> =>
  Either.gen(function* () {
    const listeners: Array<NamedProtocolListener<P>> = []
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
        listeners.push({ name, options })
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
