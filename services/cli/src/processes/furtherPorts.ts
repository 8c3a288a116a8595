/**
 * The ports of a node of `cluster local` that have no option of their own, such as those for TLS. The settings give those of the first node.
 */
import type { Settings } from "@effectmq/schemas/config/Settings"

export interface FurtherPorts {
  /** The settings that move the ports, as `--set` takes them. */
  readonly settings: Readonly<Record<string, string | number>>
  /** The TCP ports that the node listens on. */
  readonly listeners: ReadonlyArray<{ readonly name: string; readonly port: number }>
}

/** Only the first node serves the schema registry and RabbitMQ's HTTP API, so their ports are not listed. */
const openListeners = (settings: Settings) => {
  const secure = (["mqtt", "kafka", "amqp", "rocketmq"] as const).flatMap((protocol) =>
    settings[`${protocol}.tls.certFile`] === undefined
      ? []
      : ([`${protocol}.tls`, ...(protocol === "mqtt" || protocol === "amqp" ? ([`${protocol}.wss`] as const) : [])] as const)
  )
  const enabled = ([...secure, "mqtt.quic", "amqp.ws", "amqp.prometheus", "rocketmq.tcp"] as const).filter(
    (name) => settings[`${name}.enabled`] && (settings["rocketmq.enabled"] || !name.startsWith("rocketmq."))
  )
  return settings["admin.tls.certFile"] === undefined ? enabled : ([...enabled, "admin.tls"] as const)
}

/** The further ports of the node whose ports are `offset` higher than those of the first node. */
export const furtherPortsOf = (first: Settings, offset: number): FurtherPorts => {
  // Port 0 stands for a port that the system chooses, or for no advertised port.
  const moved = (port: number) => (port === 0 ? 0 : port + offset)
  const listeners = openListeners(first).map((name) => ({ name, port: moved(first[`${name}.port`]) }))
  const kafka = first["kafka.listeners"].map((listener) => ({
    ...listener,
    port: moved(listener.port),
    advertisedPort: listener.advertisedPort && moved(listener.advertisedPort)
  }))
  const advertised = (["kafka.advertised.port", "kafka.advertised.tlsPort"] as const).filter((key) => first[key] !== 0)
  const settings = {
    ...Object.fromEntries(listeners.map(({ name, port }) => [`${name}.port`, port])),
    ...Object.fromEntries(advertised.map((key) => [key, moved(first[key])])),
    ...(kafka.length > 0 && { "kafka.listeners": JSON.stringify(kafka) })
  }
  return {
    // The first node keeps its defaults, with which MQTT over TLS also listens on 8883.
    settings: offset === 0 ? {} : settings,
    listeners: [...listeners, ...kafka.map(({ name, port }) => ({ name: `kafka.${name}`, port }))].filter(
      ({ name, port }) => port !== 0 && name !== "mqtt.quic"
    )
  }
}
