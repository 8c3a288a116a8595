/**
 * The protocols of one process of `effectmq start --processes N`.
 *
 * The processes share the ports of MQTT, AMQP and RocketMQ, because any of them can serve any client. A Kafka client must reach the leader of
 * each partition, so every process is a Kafka broker with its own id and ports.
 */
import * as Protocol from "@effectmq/admin/Protocol"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import * as Kafka from "@effectmq/kafka/KafkaProtocol"
import * as Mqtt from "@effectmq/mqtt/MqttProtocol"
import { servesKafka } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { AnyFurtherListenOptions } from "@effectmq/network/clients/ListenWhereFree"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { allProtocols } from "../protocols/AllProtocols.js"
import * as OtherProcesses from "../processes/OtherProcesses.js"
import { isRetiring, type ProcessPart } from "../processes/ProcessPart.js"
import type { ServerProtocol } from "../Server.js"

const portMax = 65_535

/** 0 stays 0, and a port beyond the range becomes 0: the system chooses it. */
const portOf = (firstPort: number, index: number, settings: Settings): number => {
  const port = firstPort + (index - 1) * settings["kafka.processPortStep"]
  return firstPort === 0 || port > portMax ? 0 : port
}

/** The Kafka listeners of the process `index`, given those of the first process. */
export const kafkaListenersOf = (
  index: number,
  settings: Settings,
  listeners: ReadonlyArray<AnyFurtherListenOptions>
): ReadonlyArray<AnyFurtherListenOptions> => {
  if (index === 1) return listeners.map((listener) => ({ ...listener, exclusive: true }))
  if (settings["kafka.processPortStep"] === 0) return []
  return listeners.flatMap((listener): ReadonlyArray<AnyFurtherListenOptions> => {
    const port = portOf(listener.port, index, settings)
    const own = { ...listener, port, exclusive: true, portSetting: "kafka.processPortStep" }
    // The listener on `::1` is useful only with the same port as the one on the IPv4 address.
    if (listener.ifUnavailable === "ignore") return port === 0 ? [] : [own]
    return [{ ...own, ifUnavailable: "warn" }]
  })
}

/** Clients come through a proxy or a port mapping, and the operator has not said that it covers the ports of all processes. */
export const mayBeUnreachable = ({ sources }: Resolved, settings: Settings): boolean =>
  sources["kafka.processPortStep"].kind === "default" &&
  (settings["kafka.advertised.host"] !== undefined ||
    settings["kafka.advertised.port"] !== 0 ||
    settings["kafka.advertised.tlsPort"] !== 0 ||
    settings["kafka.listeners"].some(({ advertisedHost, advertisedPort }) => (advertisedHost ?? advertisedPort) !== undefined) ||
    settings["kafka.proxy.mode"] !== "off")

const kafkaOf = (index: number, kafka: ServerProtocol): ServerProtocol => ({
  ...kafka,
  listeners: (atStart, open) =>
    Result.map(kafka.listeners(atStart, open), (all) => kafkaListenersOf(index, atStart.settings, all)),
  start: (live, listeners) =>
    Effect.gen(function* () {
      const node = (yield* Metadata).image().nodesById.get(String(live.current["node.id"]))
      // A process that has served Kafka may lead partitions, so it must continue.
      const hasServed = node !== undefined && servesKafka(node)
      const { atStart } = yield* ServerSettings
      const isTurnedOff = live.current["kafka.processPortStep"] === 0
      const isLeftOut = index > 1 && !hasServed && (isTurnedOff || mayBeUnreachable(atStart, live.current))
      if (isLeftOut && index === 2 && listeners.length > 0) {
        yield* Effect.logInfo(
          "only the first process serves Kafka: set kafka.processPortStep once clients can reach the ports of the others"
        )
      }
      const own = live.map((settings) => ({
        ...settings,
        "kafka.advertised.port": portOf(settings["kafka.advertised.port"], index, atStart.settings),
        "kafka.advertised.tlsPort": portOf(settings["kafka.advertised.tlsPort"], index, atStart.settings),
        "kafka.listeners": settings["kafka.listeners"].map((listener) => ({
          ...listener,
          advertisedPort: portOf(listener.advertisedPort ?? 0, index, atStart.settings) || undefined
        }))
      }))
      return yield* kafka.start(own, isLeftOut ? [] : listeners)
    })
})

/** A retiring process serves its shard groups and accepts no connections, so that its end disconnects no client. */
const withoutListeners = (protocol: ServerProtocol): ServerProtocol => ({
  ...protocol,
  listeners: () => Result.succeed([]),
  start: (live, listeners) =>
    Effect.tap(protocol.start(live, listeners), () =>
      // The MQTT listeners of the other processes wait for this one.
      protocol.name === Mqtt.registration.name
        ? Effect.flatMap(OtherProcesses.OtherProcesses, ({ restored }) => Effect.interruptible(restored))
        : Effect.void
    )
})

/** `chosen` has the protocols of a user's own composition. */
export const protocolsOfProcess = (part: ProcessPart, chosen?: ReadonlyArray<ServerProtocol>): ReadonlyArray<ServerProtocol> => {
  const protocols: ReadonlyArray<ServerProtocol> =
    chosen?.map((one) => (one.name === Mqtt.registration.name ? Protocol.provide(one, OtherProcesses.layerNetwork) : one)) ??
    allProtocols
  return protocols.map((protocol) => {
    if (protocol.name === Kafka.registration.name) return kafkaOf(part.index, protocol)
    return isRetiring(part) ? withoutListeners(protocol) : Protocol.provide(protocol, OtherProcesses.layerSharedPorts)
  })
}
