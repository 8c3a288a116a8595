/**
 * Where MQTT listens beside the addresses that the settings name, so that the usual URLs find it: `localhost` is `::1` first for many clients,
 * and `mqtts://host` means port 8883.
 *
 * What is not free is passed over: other nodes of this machine have the same wish.
 */
import type { AnyFurtherListenOptions } from "@effectmq/network/clients/ListenWhereFree"
import type { Resolved } from "@effectmq/schemas/config/Settings"
import type { NamedListener } from "./MqttListeners.js"

const standardTlsPort = 8883

export const furtherListeners = (
  { settings, sources }: Resolved,
  listeners: ReadonlyArray<NamedListener>
): ReadonlyArray<AnyFurtherListenOptions> => {
  const further: Array<AnyFurtherListenOptions> = []
  for (const { options } of listeners) {
    const isHostGiven = settings[`mqtt.${options.kind}.host`] !== undefined
    const onIpv6 = (at: AnyFurtherListenOptions) => {
      if (!isHostGiven && at.port !== 0) further.push({ ...at, host: "::1", ifUnavailable: "ignore" })
    }
    onIpv6(options)
    if (options.kind !== "tls" || sources["mqtt.tls.port"].kind !== "default") continue
    const standard: AnyFurtherListenOptions = { ...options, port: standardTlsPort, ifUnavailable: "warn" }
    further.push(standard)
    onIpv6(standard)
  }
  return further
}
