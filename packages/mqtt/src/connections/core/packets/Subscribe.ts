/**
 * SUBSCRIBE and SUBACK [MQTT5 3.8, 3.9]: one answer per filter, in order; retained messages follow.
 */
import { encodeSuback } from "../../../codec/Suback.js"
import type { SubscribeEntry, SubscribePacket } from "../../../codec/Packets.js"
import { ReasonCode } from "../../../codec/ReasonCode.js"
import type { QoS } from "@effectmq/messaging/messages/Message"
import { hasFailed } from "@effectmq/security/guards/PartGuard"
import type { Admission } from "../ConnectionContext.js"
import type { ConnectionMachine } from "../ConnectionMachine.js"
import {
  HistorySubscriptions,
  historySubscriptionsMax,
  parseReplay,
  replayPrefix,
  replayQosOf
} from "../../../sessions/core/HistorySubscriptions.js"
import { awaitsSubscriptionAnswer, inSubscriptionOrder } from "../inSubscriptionOrder.js"
import { atQos } from "../learnRights.js"
import type { ReplayStart } from "../../../sessions/core/outbound/Replay.js"
import { openHistory } from "../../openHistory.js"
import { pacedAnswer } from "../../pacedAnswer.js"
import type { Session } from "../../../sessions/core/Session.js"
import { reportCheck } from "../accessEvents.js"
import { admitSubscription } from "../ClientRights.js"

export const handleSubscribe = (machine: ConnectionMachine, packet: SubscribePacket): void => {
  const session = machine.session as Session
  const { context } = machine
  context.counters.subscribes++
  if (packet.subscriptionIdentifier !== undefined && !machine.options.subscriptionIdentifiersAvailable) {
    machine.protocolError("subscription identifiers are not supported", ReasonCode.subscriptionIdentifiersNotSupported)
    return
  }
  const reasonCodes: Array<number> = []
  const replays: Array<ReplayStart> = []
  for (const entry of packet.entries) {
    reasonCodes.push(subscribe(machine, session, entry, packet.subscriptionIdentifier, replays))
  }
  // A connection takes at most one place among the paced answers, so a flood of requests does not delay other clients.
  const isPaced = session.durable && !awaitsSubscriptionAnswer(machine)
  const send = inSubscriptionOrder(machine, () => {
    if (machine.state !== "connected") return
    encodeSuback(machine.connection, machine.version, packet.packetId, reasonCodes, undefined, machine.packetSizeMax)
    for (const replay of replays) replay()
  })
  const ready = isPaced ? pacedAnswer(session, send) : send
  let open = 1
  const answer = () => void (--open === 0 && ready())
  const { space } = (machine.admission as Admission).tenant
  // In a cluster, SUBACK waits for the first retained messages, so that they follow it as closely as on a single node.
  for (const replay of replays) if (replay.wait?.(answer) === true) open++
  // Who publishes behind SUBACK reaches the client, on any node; a persistent session's subscriptions are durable before.
  if (!reasonCodes.some((code) => code < 0x80)) answer()
  else if (session.durable) session.afterWrite(() => space.whenRouted(answer))
  else space.whenRouted(answer)
}

const refuseAtLimit = (machine: ConnectionMachine, { clientId, context }: Session, reason: string): number => {
  machine.context.log("info", "refused a subscription", { clientId, reason }, context.space.tenant)
  return ReasonCode.quotaExceeded
}

/** A node that refuses new state still lets each client make a few short subscriptions, because consumers may be what frees its memory. */
const fewSubscriptionsMax = 16
const shortFilterLengthMax = 1024

const lacksMemory = ({ context, durable, subscriptionCount }: Session, filter: string): boolean => {
  const { space } = context
  const { subscription, filters } = space.log.budget.of
  if (subscription.isFull) return true
  if (space.routes.filterBytes < filters.bytesMax && !space.refusesState(durable)) return false
  return subscriptionCount >= fewSubscriptionsMax || filter.length > shortFilterLengthMax
}

/** The reason code of one filter. */
const subscribe = (
  machine: ConnectionMachine,
  session: Session,
  entry: SubscribeEntry,
  subscriptionId: number | undefined,
  replays: Array<ReplayStart>
): number => {
  if (entry.filter.startsWith(replayPrefix)) return subscribeToHistory(machine, session, entry, subscriptionId, replays)
  const { context } = machine
  const { permissions, tenant } = machine.admission as Admission
  const target = context.rules.subscribe(entry.filter, session.clientId, session.user, machine.options)
  if (typeof target === "number") return target
  const qos = Math.min(entry.qos, machine.options.maximumQos) as QoS
  const isAllowed = admitSubscription(session, atQos(permissions, qos), target.text, target.filter)
  reportCheck(machine, "subscribe", target.filter, isAllowed)
  if (!isAllowed) return hasFailed(permissions) ? ReasonCode.unspecifiedError : ReasonCode.notAuthorized
  const isNew = !session.isSubscribed(target.text)
  if (isNew && session.subscriptionCount >= context.options.subscriptionsPerClientMax)
    return refuseAtLimit(machine, session, "the client has too many subscriptions: see mqtt.subscriptionsPerClientMax")
  if (isNew && tenant.account.refusesSubscription())
    return refuseAtLimit(machine, session, "the tenant has too many subscriptions: see its quota subscriptionsMax")
  if (isNew && lacksMemory(session, target.text)) return refuseAtLimit(machine, session, "the memory budget is used up")
  // Somebody else has it to himself.
  if (session.exclusivelyTaken(target)) return ReasonCode.quotaExceeded
  const { retainHandling } = entry
  // What a bridge before 5.0 cannot ask for: nothing of its own comes back, and RETAIN stays as it was.
  const isBridge = machine.parser.isBridge && machine.version !== 5
  const noLocal = entry.noLocal || (isBridge && target.group === undefined)
  const retainAsPublished = entry.retainAsPublished || isBridge
  const replay = session.subscribe(target, { qos, noLocal, retainAsPublished, retainHandling, subscriptionId })
  if (replay !== undefined) replays.push(replay)
  tenant.registry.events.subscribed(session, target.text)
  return qos
}

const subscribeToHistory: typeof subscribe = (machine, session, entry, subscriptionId, replays) => {
  const { context } = machine
  const { clientId, outbound, user } = session
  const { tenant } = machine.admission as Admission
  const refuse = (code: number, reason: string): number => {
    context.log("info", "refused a replay", { clientId, filter: entry.filter.slice(0, 256), reason }, tenant.space.tenant)
    return code
  }
  const asked = parseReplay(entry.filter)
  const target = asked && context.rules.subscribe(asked.filter, clientId, user, machine.options)
  if (asked === undefined || typeof target !== "object" || /^\$(share|queue|exclusive)\//.test(asked.filter)) {
    return refuse(typeof target === "number" ? target : ReasonCode.topicFilterInvalid, "expected $replay/<time>/<filter>")
  }
  // A client that finds its session present does not subscribe again, and would miss messages without noticing.
  if (session.durable) return refuse(ReasonCode.implementationSpecificError, "a persistent session cannot replay")
  const histories = (outbound.histories ??= new HistorySubscriptions())
  histories.remove(entry.filter)
  const { replaysPerClientMax = historySubscriptionsMax } = context.options
  if (histories.size >= replaysPerClientMax)
    return refuse(
      ReasonCode.quotaExceeded,
      `a connection has at most ${replaysPerClientMax} replays: see mqtt.replaysPerClientMax`
    )
  const { filter } = target
  const qos = replayQosOf(Math.min(entry.qos, machine.options.maximumQos) as QoS)
  const sinceMs = Math.min(asked.sinceMs, context.nowMs())
  const start = openHistory(machine, session, {
    text: entry.filter,
    filter,
    sinceMs,
    qos,
    noLocal: entry.noLocal,
    subscriptionId
  })
  if (typeof start !== "function") return refuse(...start)
  replays.push(start)
  return qos
}
