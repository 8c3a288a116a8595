/**
 * This server's part in a cluster whose nodes share partitions and groups. Topics get their nodes as they are made; what is done here is the
 * rest, in this order:
 *
 * 1. Of what no node has yet, as in the first cluster of a release that shares, it claims what it holds records of.
 * 2. It tells the cluster where Kafka clients reach it: who has done so has claimed.
 * 3. What nobody has claimed goes to the nodes in turn; the first of them sees to that.
 *
 * A node alone does none of it.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import type { Image } from "@effectmq/metadata/core/Image"
import { isFirstAlive, isUndecided, kafkaListener, servesKafka, sharesPartitions } from "@effectmq/metadata/core/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { BoundListener } from "@effectmq/network/Listener"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { NodeAddress } from "@effectmq/schemas/metadata/Node"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import { Broker } from "../Broker.js"
import { groupSlotCount, groupSlotsOf, offsetsTopic } from "../groups/GroupSlots.js"
import { Groups } from "../groups/Groups.js"
import type { AdvertisedAddress } from "../KafkaOptions.js"
import { heldPartitions, heldSlots, storedByTopic, strayPartitions } from "./HeldPartitions.js"

const againMs = 250
/** Nodes that start together are all there by then. */
const settleMs = 1000
/** For a node that has not told where it is: it may be long in starting, or serve no Kafka. */
const claimMsMax = 30_000
/** Of one line. */
const straysToldMax = 20

const anyAddress = new Set(["0.0.0.0", "::", ""])

/** `rpcAddress`: where other nodes reach this one, and so perhaps clients. */
export const addressesOf = (
  listeners: ReadonlyArray<Pick<BoundListener, "kind" | "host" | "port">>,
  advertised: AdvertisedAddress,
  rpcAddress: string | undefined
): ReadonlyArray<NodeAddress> => {
  const reached = rpcAddress?.slice(0, rpcAddress.lastIndexOf(":")).replace(/^\[|\]$/g, "") ?? "127.0.0.1"
  return (["tcp", "tls"] as const).flatMap((kind) => {
    const listener = listeners.find((one) => one.kind === kind)
    if (listener === undefined) return []
    const host = advertised.host ?? (anyAddress.has(listener.host) ? reached : listener.host)
    const port = (kind === "tls" ? advertised.tlsPort : advertised.port) ?? listener.port
    return [{ listener: `${kafkaListener}${kind}`, host, port }]
  })
}

const isSame = (left: ReadonlyArray<NodeAddress>, right: ReadonlyArray<NodeAddress>): boolean =>
  left.length === right.length &&
  left.every((one, at) => {
    const other = right[at]
    return one.listener === other?.listener && one.host === other.host && one.port === other.port
  })

export const takePart = (listeners: ReadonlyArray<BoundListener>) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const controller = yield* Controller
    const engines = yield* ShardEngines
    const groups = yield* Groups
    const { nodeId, options } = yield* Broker
    /** Topics that may have no node, by their keys. */
    const unsettled = new Set<string>()
    /** When this node claimed what it has of a topic, by its id. */
    let claimedMs = new Map<number, number>()
    let hasLookedForStrays = false
    let nodesChangedMs = performance.now()
    let nodes: Image["nodesById"] | undefined
    let nodeIds = ""
    let isWoken = false
    let wake = () => {}

    const follow = () => {
      isWoken = true
      wake()
    }
    const stopFollowing = metadata.onChange(({ after, before, topics }) => {
      if (before.nodesById === after.nodesById && before.topicsByName === after.topicsByName) return
      for (const key of topics.added.keys()) unsettled.add(key)
      for (const key of topics.changed.keys()) unsettled.add(key)
      follow()
    })
    const stopListening = options.onChange(follow)
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        stopFollowing()
        stopListening()
      })
    )

    const makeSlots = Effect.flatMap(stamp, (stamped) =>
      Effect.catchTag(
        controller.submit({
          _tag: "CreateTopic",
          ...stamped,
          tenant: defaultTenant,
          name: offsetsTopic,
          engine: options.current.engine,
          cleanup: "compact",
          partitions: groupSlotCount,
          owners: Array.from({ length: groupSlotCount }, () => 0)
        }),
        "TopicExists",
        () => Effect.void
      )
    )

    const claim = (topics: ReadonlyArray<Topic>) =>
      Effect.gen(function* () {
        const stored = yield* storedByTopic(engines)
        for (const topic of topics) {
          const { name, partitions: count, tenant, topicId } = topic
          const isSlots = name === offsetsTopic && tenant === defaultTenant
          const partitions = yield* isSlots ? heldSlots(count, groups, stored) : heldPartitions(topic, stored)
          if (partitions.length > 0) {
            yield* controller.submit({ _tag: "PlaceTopic", ...(yield* stamp), tenant, name, nodeId, partitions })
          }
          claimedMs.set(topicId, performance.now())
        }
      })

    const tellAddresses = Effect.suspend(() => {
      const own = metadata.image().nodesById.get(String(nodeId))
      if (own === undefined) return Effect.void
      const { fencedAtMs, registeredAtMs, ...node } = own
      const others = own.addresses.filter(({ listener }) => !listener.startsWith(kafkaListener))
      const addresses = [...others, ...addressesOf(listeners, options.current.advertised, own.rpcAddress)]
      if (isSame(addresses, own.addresses)) return Effect.void
      return Effect.flatMap(stamp, (stamped) => controller.submit({ _tag: "RegisterNode", ...stamped, ...node, addresses }))
    })

    /** Gives what nobody has claimed to the nodes. */
    const place = (image: Image, topics: ReadonlyArray<Topic>) =>
      Effect.gen(function* () {
        const all = [...image.nodesById.values()]
        const serving = all.filter((node) => node.fencedAtMs === undefined && servesKafka(node)).map((node) => node.nodeId)
        // Where Kafka is off, MQTT still writes to topics.
        if (serving.length === 0 ? !isFirstAlive(image, nodeId) : Math.min(...serving) !== nodeId) return
        const waitMs = all.every(servesKafka) ? settleMs : claimMsMax
        const nowMs = performance.now()
        for (const { name, tenant, topicId } of topics) {
          if (nowMs - Math.max(claimedMs.get(topicId) ?? nowMs, nodesChangedMs) < waitMs) continue
          yield* controller.submit({ _tag: "PlaceTopic", ...(yield* stamp), tenant, name })
        }
      })

    const tellStrays = Effect.gen(function* () {
      hasLookedForStrays = true
      const strays = yield* strayPartitions(metadata.image(), nodeId, yield* storedByTopic(engines))
      if (strays.length === 0) return
      const line = Effect.logWarning("this node keeps records of partitions that another node has: clients do not get them")
      yield* Effect.annotateLogs(line, { count: strays.length, partitions: strays.slice(0, straysToldMax).join(", ") })
    })

    /** Answers whether something is left to do although nothing changes. */
    const look = Effect.gen(function* () {
      const image = metadata.image()
      if (image.nodesById !== nodes) {
        nodes = image.nodesById
        const ids = String([...nodes.keys()].sort())
        if (ids !== nodeIds) nodesChangedMs = performance.now()
        nodeIds = ids
        for (const key of image.topicsByName.keys()) unsettled.add(key)
      }
      if (!sharesPartitions(image)) {
        unsettled.clear()
        return false
      }
      if (groupSlotsOf(image) === undefined) {
        yield* makeSlots
        return true
      }
      const undecided: Array<Topic> = []
      for (const key of unsettled) {
        const topic = image.topicsByName.get(key)
        if (topic !== undefined && isUndecided(image, topic)) undecided.push(topic)
        else unsettled.delete(key)
      }
      claimedMs = new Map(undecided.flatMap(({ topicId }) => entryOf(claimedMs, topicId)))
      const unclaimed = undecided.filter(({ topicId }) => !claimedMs.has(topicId))
      if (unclaimed.length > 0) yield* claim(unclaimed)
      yield* tellAddresses
      if (undecided.length > 0) yield* place(image, undecided)
      else if (!hasLookedForStrays) yield* tellStrays
      return undecided.length > 0
    })

    const woken = Effect.async<void>((resume) => {
      if (isWoken) return resume(Effect.void)
      wake = () => resume(Effect.void)
      return Effect.sync(() => {
        wake = () => {}
      })
    })
    const again = Effect.suspend(() => {
      isWoken = false
      return Effect.catchAll(look, (error) => Effect.as(Effect.logDebug(`sharing partitions waits: ${error.message}`), true))
    })
    return yield* Effect.forever(Effect.flatMap(again, (isLeft) => (isLeft ? Effect.sleep(againMs) : woken)))
  })

const entryOf = <V>(map: ReadonlyMap<number, V>, key: number): ReadonlyArray<readonly [number, V]> => {
  const value = map.get(key)
  return value === undefined ? [] : [[key, value]]
}
