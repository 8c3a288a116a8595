/**
 * Turns the options `listen`, `protocols` and `tls` of `startBroker` into settings and protocols. Only the chosen protocols are loaded.
 */
import type { Inlet } from "@effectmq/network/listeners/Inlet"
import type { AnyFurtherListenOptions } from "@effectmq/network/clients/ListenWhereFree"
import type { TlsOptions } from "@effectmq/network/listeners/tls/TlsOptions"
import * as Mqtt from "@effectmq/mqtt/MqttProtocol"
import * as Result from "effect/Result"
import type { BrokerOptions, BrokerProtocol, BrokerTls, ListenerName } from "../BrokerTypes.js"
import type { ProtocolSettings } from "../presets/protocolPresets.js"

export const listenerNames: ReadonlyArray<ListenerName> = [
  ...(["mqtt.tcp", "mqtt.tls", "mqtt.ws", "mqtt.wss", "mqtt.quic"] as const),
  ...(["kafka.tcp", "kafka.tls", "amqp.tcp", "amqp.tls", "amqp.ws", "amqp.wss"] as const)
]

export const protocolOf = (name: string) => name.split(".")[0] as BrokerProtocol

export const needsCertificate = (name: string): boolean => /\.(tls|wss|quic)$/.test(name)

export const askedListeners = ({ listen = {} }: BrokerOptions) => listenerNames.filter((name) => listen[name] !== undefined)

/** The protocols that get listeners. */
export const askedProtocols = (options: BrokerOptions): ReadonlyArray<BrokerProtocol> =>
  options.listen === undefined ? (options.protocols ?? ["mqtt"]) : askedListeners(options).map(protocolOf)

export const settingsOf = (options: BrokerOptions): ProtocolSettings => {
  const { listen, settings = {}, tls } = options
  if (listen === undefined) {
    const isAsked = (name: ListenerName) => (settings[`${name}.port`] ?? settings[`${name}.host`]) !== undefined
    return { "mqtt.ws.enabled": isAsked("mqtt.ws"), "mqtt.wss.enabled": isAsked("mqtt.wss"), ...settings } as ProtocolSettings
  }
  const own: Record<string, unknown> = Object.fromEntries(listenerNames.map((name) => [`${name}.enabled`, false]))
  for (const name of askedListeners(options)) {
    own[`${name}.enabled`] = true
    own[`${name}.port`] = listen[name]
    // A protocol has TLS listeners only if these keys are set. `protocolsOf` then replaces their certificates.
    if (tls !== undefined && needsCertificate(name))
      for (const key of ["certFile", "keyFile"]) own[`${protocolOf(name)}.tls.${key}`] = "(the option tls)"
  }
  return { ...settings, ...own }
}

const pemOf = (source: NonNullable<BrokerTls["ca"]>) => ({
  pem: [source]
    .flat()
    .map((one) => Buffer.from(one).toString())
    .join("\n")
})

const tlsOptionsOf = ({
  ca,
  cert,
  crl,
  key,
  minVersion,
  passphrase,
  rejectUnauthorized,
  requestCert
}: BrokerTls): TlsOptions => ({
  certificate: pemOf(cert),
  key: pemOf(key),
  keyPassphrase: passphrase,
  clientAuthorities: ca === undefined ? undefined : pemOf(ca),
  clientRevocations: crl === undefined ? undefined : pemOf(crl),
  clientCertificate: requestCert !== true ? "none" : rejectUnauthorized === false ? "optional" : "required",
  minVersion
})

type Listeners = ReadonlyArray<AnyFurtherListenOptions>

/** MQTT always runs, because it maintains the routing that all protocols share, and serves `inlet`. */
export const protocolsOf = async (options: BrokerOptions, inlet: Inlet) => {
  const asked = askedProtocols(options)
  const tls = options.tls && tlsOptionsOf(options.tls)
  const adapted = (one: AnyFurtherListenOptions): AnyFurtherListenOptions => ({
    ...one,
    ...(tls !== undefined && "tls" in one && { tls }),
    ...("ws" in one && one.portSetting?.startsWith("mqtt.") && { ws: { ...one.ws, keepsRequest: true } }),
    // An error must not recommend a setting that `listen` rules out.
    ...(options.listen !== undefined && { portSetting: "the option listen" })
  })
  const mqtt: typeof Mqtt.registration = {
    ...Mqtt.registration,
    listeners: (atStart, open) => {
      const ports = asked.includes("mqtt") ? Mqtt.registration.listeners(atStart, open) : Result.succeed<Listeners>([])
      // The program's own server may be behind a proxy too, whose HTTP headers name the clients.
      const proxyProtocol = { mode: "off", trustedAddresses: atStart.settings["mqtt.proxy.trustedAddresses"] } as const
      return Result.map(ports, (all) => [...all.map(adapted), { kind: "tcp", host: "", port: 0, inlet, proxyProtocol }] as const)
    }
  }
  const others = [
    ...(asked.includes("kafka") ? [(await import("@effectmq/kafka/KafkaProtocol")).registration] : []),
    ...(asked.includes("amqp") ? [(await import("@effectmq/amqp/AmqpProtocol")).registration] : [])
  ].map((one): typeof one => ({
    ...one,
    listeners: (atStart, open) => Result.map(one.listeners(atStart, open), (all) => all.map(adapted))
  }))
  return [mqtt, ...others] as const
}
