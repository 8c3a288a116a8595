/**
 * Keeps the addresses at which Kafka clients reach this node in the metadata, where the other nodes find them.
 */
import { sleepUntilDue } from "@effectmq/runtime/clock/Ticks"
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { whenShared } from "@effectmq/cluster/placement/FixedPlacement"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { kafkaListener } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { BoundListener } from "@effectmq/network/listeners/Listener"
import type { NodeAddress } from "@effectmq/schemas/metadata/Node"
import * as Effect from "effect/Effect"
import { Broker } from "./Broker.js"
import { configuredAddressOf, listenerKeyOf } from "./listenerAddresses.js"
import type { KafkaOptions } from "../options/KafkaOptions.js"

const againMs = 250
const firstTryMsMax = 2_000

const anyAddress = new Set(["0.0.0.0", "::", ""])

/** `rpcAddress`: where other nodes reach this one, and so perhaps clients. */
const addressesOf = (
  listeners: ReadonlyArray<BoundListener>,
  options: KafkaOptions,
  rpcAddress: string | undefined
): ReadonlyArray<NodeAddress> => {
  const reached = rpcAddress?.slice(0, rpcAddress.lastIndexOf(":")).replace(/^\[|\]$/g, "") ?? "127.0.0.1"
  // A listener may be bound to several addresses, of which the first is advertised.
  return Array.from(Map.groupBy(listeners, listenerKeyOf), ([key, [listener]]) => {
    const { host = anyAddress.has(listener.host) ? reached : listener.host, port = listener.port } = configuredAddressOf(
      options,
      listener
    )
    return { listener: key, host, port }
  })
}

const isSame = (left: ReadonlyArray<NodeAddress>, right: ReadonlyArray<NodeAddress>): boolean =>
  left.length === right.length &&
  left.every((one, at) => {
    const other = right[at]
    return one.listener === other?.listener && one.host === other.host && one.port === other.port
  })

/** Until the scope closes. The first try is awaited for a moment, so that a new cluster places partitions on this node too. */
export const advertise = (listeners: ReadonlyArray<BoundListener>) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const controller = yield* Controller
    const { nodeId, options } = yield* Broker
    /** undefined while the metadata have the right addresses, or do not know this node. */
    const newRegistration = () => {
      const own = metadata.image().nodesById.get(String(nodeId))
      if (own === undefined) return undefined
      const { fencedAtMs, registeredAtMs, ...node } = own
      const others = own.addresses.filter(({ listener }) => !listener.startsWith(kafkaListener))
      const addresses = [...others, ...addressesOf(listeners, options.current, own.rpcAddress)]
      return isSame(addresses, own.addresses) ? undefined : { ...node, addresses }
    }
    const tell = Effect.suspend(() => {
      const node = newRegistration()
      if (node === undefined) return Effect.void
      return Effect.flatMap(stamp, (stamped) => controller.submit({ _tag: "RegisterNode", ...stamped, ...node }))
    }).pipe(Effect.ignoreCause({ log: "Debug" }), Effect.interruptible)
    if ((yield* ClusterContext).transport !== undefined) yield* Effect.timeoutOption(tell, firstTryMsMax)
    const untilChanged = sleepUntilDue(againMs, () => newRegistration() !== undefined)
    yield* Effect.forkScoped(Effect.andThen(whenShared(metadata), Effect.forever(Effect.andThen(untilChanged, tell))))
  })
