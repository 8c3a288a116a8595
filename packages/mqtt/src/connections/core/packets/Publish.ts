/**
 * PUBLISH from a client [MQTT5 3.3], and what comes of it: PUBACK or PUBREC, in the order of the PUBLISH packets.
 *
 * The hot path: for the topic the client published to last, everything but the message itself is known already.
 */
import { reserveReached } from "@effectmq/storage/shards/withinReserve"
import { isUtf8 } from "node:buffer"
import { crc32c } from "@effectmq/bytes/Crc32c"
import { Message } from "@effectmq/messaging/messages/Message"
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { Refusal } from "@effectmq/messaging/pipeline/Draft"
import { TopicDraft } from "@effectmq/messaging/pipeline/TopicDraft"
import { type Acknowledger, broadcastQueueFull } from "@effectmq/messaging/routing/Publish"
import { hasFailed } from "@effectmq/security/guards/PartGuard"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import type { ParsedPublish } from "../../../codec/ParsedPublish.js"
import { receivedFrame } from "../../../codec/PublishEncoder.js"
import { ReasonCode } from "../../../codec/ReasonCode.js"
import type { Admission } from "../ConnectionContext.js"
import type { ConnectionMachine } from "../ConnectionMachine.js"
import type { Session } from "../../../sessions/core/Session.js"
import { originOf } from "../../../sessions/core/Origins.js"
import { reportCheck } from "../accessEvents.js"
import { endUnchecked } from "../ClientRights.js"
import { atQos } from "../learnRights.js"
import { waitForTenantRate } from "../waitForTenantRate.js"

/** The work that remains after a wait. It may have to wait again. */
export type RemainingWork = () => Promise<RemainingWork> | undefined

/**
 * While the tenant's rate, an interceptor or an outside service holds the message, this returns a promise of the remaining work. The caller must handle no other packet
 * before that work.
 */
export const handlePublish = (machine: ConnectionMachine, publish: ParsedPublish): Promise<RemainingWork> | undefined => {
  const { context } = machine
  context.counters.publishesReceived++
  machine.messagesIn++
  machine.bytesIn += publish.payloadEnd - publish.payloadStart
  const { qos, retain } = publish
  let { topic } = publish
  if (publish.topicAlias !== 0) {
    const resolved = resolveAlias(machine, publish)
    if (resolved === undefined) return
    topic = resolved
  }
  if (qos > machine.options.maximumQos) {
    // [MQTT-3.2.2-11]
    machine.protocolError("PUBLISH with a QoS that is not supported", ReasonCode.qosNotSupported)
    return
  }
  if (retain && !machine.options.retainAvailable) {
    // [MQTT-3.2.2-14]
    machine.protocolError("PUBLISH with RETAIN, which is not supported", ReasonCode.retainNotSupported)
    return
  }
  const waitMs = (machine.admission as Admission).tenant.account.reserve(
    context.receivedAtMs,
    publish.payloadEnd - publish.payloadStart
  )
  return waitMs === 0 ? withinRate(machine, publish, topic) : overRate(machine, publish, topic, waitMs)
}

const overRate = (machine: ConnectionMachine, publish: ParsedPublish, topic: string, waitMs: number) => {
  const waiting = waitForTenantRate(machine, (machine.admission as Admission).tenant, waitMs)
  if (waiting === undefined) return withinRate(machine, publish, topic)
  const kept = publish.copy()
  return waiting.then((): RemainingWork => () => withinRate(machine, kept, topic))
}

const withinRate = (machine: ConnectionMachine, publish: ParsedPublish, topic: string): Promise<RemainingWork> | undefined => {
  const { retain } = publish
  if ((machine.admission as Admission).permissions.learn !== undefined) return judgeByService(machine, publish, topic)
  const isCached = topic === machine.lastTopic && retain === machine.lastRetain && machine.context.epoch === machine.lastEpoch
  if (!isCached) judge(machine, topic, retain)
  return afterJudging(machine, publish, topic, isCached)
}

/** An answer can expire or depend on the quality of service, so each message is judged. */
const judgeByService = (
  machine: ConnectionMachine,
  publish: ParsedPublish,
  topic: string
): Promise<RemainingWork> | undefined => {
  const { permissions } = machine.admission as Admission
  const isRepeated = topic === machine.lastTopic
  const learning = permissions.learn?.(() => judge(machine, topic, publish.retain, atQos(permissions, publish.qos)))
  if (learning === undefined) return afterJudging(machine, publish, topic, isRepeated)
  const kept = publish.copy()
  machine.lastTopic = ""
  return learning.then((isAnswered) => () => {
    if (isAnswered || machine.version === 5 || kept.qos === 0) return judgeByService(machine, kept, topic)
    // Older versions can only acknowledge a refused message, and the client would not send it again.
    return void endUnchecked(machine)
  })
}

const afterJudging = (
  machine: ConnectionMachine,
  publish: ParsedPublish,
  topic: string,
  isCached: boolean
): Promise<RemainingWork> | undefined => {
  const { context } = machine
  let reasonCode = machine.lastReason
  if (reasonCode === ReasonCode.notAuthorized && hasFailed((machine.admission as Admission).permissions))
    return void endUnchecked(machine)
  if (context.accessEvents?.isRead === true && reasonCode !== ReasonCode.topicNameInvalid) {
    reportCheck(machine, "publish", topic, reasonCode === 0, isCached)
  }
  if (reasonCode === 0 && publish.properties?.isText === true && !isText(publish)) {
    reasonCode = ReasonCode.payloadFormatInvalid
  }
  const { pipeline } = context
  if (pipeline?.mayWait === true && reasonCode === 0 && !isRepeat(machine, publish))
    return decide(machine, publish, topic, pipeline)
  accept(machine, publish, topic, reasonCode, pipeline)
  return undefined
}

const isRepeat = ({ session }: ConnectionMachine, { packetId, qos }: ParsedPublish): boolean => {
  const known = qos === 2 ? session?.inbound.get(packetId) : undefined
  return known !== undefined && known.awaitsRetry !== true
}

const decide = (machine: ConnectionMachine, publish: ParsedPublish, topic: string, pipeline: Pipeline) => {
  const message = messageOf(machine, publish, undefined)
  const decided = pipeline.decide(sourceOf(machine, message), [draftOf(machine, message)])
  if (!(decided instanceof Promise)) return void accept(machine, publish, topic, 0, decided)
  const kept = publish.copy()
  return decided.then((late) => () => void accept(machine, kept, topic, 0, late))
}

const accept = (
  machine: ConnectionMachine,
  publish: ParsedPublish,
  topic: string,
  reasonCode: number,
  pipeline?: Pipeline
): void => {
  const { qos } = publish
  if (qos === 0) {
    if (reasonCode === 0) send(machine, publish, topic, undefined, 0, pipeline)
    else refused(machine, reasonCode)
  } else if (qos === 1) {
    publishQos1(machine, publish, topic, reasonCode, pipeline)
  } else {
    publishQos2(machine, publish, topic, reasonCode, pipeline)
  }
}

const publishQos1 = (
  machine: ConnectionMachine,
  publish: ParsedPublish,
  topic: string,
  reasonCode: number,
  pipeline?: Pipeline
): void => {
  if (!hasRoom(machine)) return
  const token = machine.answers.begin(publish.packetId, "puback")
  if (reasonCode === 0) send(machine, publish, topic, undefined, token, pipeline)
  else refuse(machine, token, reasonCode)
}

const publishQos2 = (
  machine: ConnectionMachine,
  publish: ParsedPublish,
  topic: string,
  reasonCode: number,
  pipeline?: Pipeline
): void => {
  const session = machine.session as Session
  const { packetId } = publish
  const known = session.inboundCount === 0 ? undefined : session.inbound.get(packetId)
  if (known !== undefined && known.awaitsRetry !== true) {
    // Sent again: acknowledged again, not published again [MQTT-4.3.3-10].
    const token = machine.answers.begin(packetId, "pubrec")
    if (known.settled) machine.answers.finish(token, ReasonCode.success)
    else known.whenReceived = (reason) => machine.answers.repeat(token, reason, known.awaitsRetry)
    return
  }
  if (known === undefined && !hasRoom(machine)) return
  if (known === undefined && owesTooManyPubrels(machine, session))
    return machine.end(ReasonCode.quotaExceeded, "the server is short of memory, and too many QoS 2 messages wait for PUBREL")
  const token = machine.answers.begin(packetId, "pubrec")
  if (reasonCode !== 0) {
    if (known !== undefined) machine.answers.drop(token)
    refuse(machine, token, reasonCode)
    return
  }
  const earlierRefusal = known === undefined ? machine.answers.unsentRefusals?.reasonCodeFor(topic) : undefined
  if (earlierRefusal !== undefined) return refuse(machine, token, earlierRefusal)
  // A retry has the origin of the first attempt, so the places that have stored that one are skipped.
  if (known !== undefined) known.awaitsRetry = false
  const checksum = session.durable ? crc32c(publish.buffer, publish.payloadStart, publish.payloadEnd) : 0
  const nowMs = session.durable ? machine.context.nowMs() : 0
  const attempt = known ?? session.inbound.begin(packetId, checksum, publish.dup, nowMs, session.connectedAtMs)
  attempt.retriesBefore = session.inbound.retryCount
  let origin: string | undefined
  if (session.durable) {
    attempt.topic = topic
    origin = originOf(session.clientId, session.incarnation, packetId, attempt.use)
    session.progressMoved()
  }
  send(machine, publish, topic, origin, token, pipeline)
}

/** Whether one more publish may be unacknowledged [MQTT-3.3.4-7 to -9]. Older clients know no such limit: they are slowed. */
const hasRoom = (machine: ConnectionMachine): boolean => {
  const { receiveMaximum } = machine.options
  const inbound = machine.session?.inboundCount ?? 0
  if (machine.version !== 5) {
    if (machine.answers.owed + 1 >= receiveMaximum) machine.pauseForAcks()
    return true
  }
  if (machine.answers.owedPubacks + inbound < receiveMaximum) return true
  machine.protocolError("receive maximum exceeded", ReasonCode.receiveMaximumExceeded)
  return false
}

/**
 * A persistent session of MQTT 3 keeps its identifiers without a connection, so it must not take more. Reading less would not help, because
 * its PUBRELs come behind this PUBLISH. After a reconnect, the client sends those and the message again [MQTT-4.4.0-1].
 */
const owesTooManyPubrels = ({ answers, options }: ConnectionMachine, { context, durable, inboundCount }: Session): boolean =>
  durable && inboundCount - answers.owed >= options.receiveMaximum && context.space.log.budget.of.unreleasedPublishes.isFull

const resolveAlias = (machine: ConnectionMachine, publish: ParsedPublish): string | undefined => {
  const topic = machine.resolveAlias(publish.topicAlias, publish.topic)
  if (topic !== undefined) return topic
  if (publish.topicAlias > machine.options.topicAliasMaximum) {
    // [MQTT-3.3.2-9]
    machine.protocolError("a topic alias over the maximum", ReasonCode.topicAliasInvalid)
  } else {
    machine.protocolError("unknown topic alias")
  }
  return undefined
}

/** What a publish to the topic comes to, remembered for the next. */
const judge = (
  machine: ConnectionMachine,
  topic: string,
  retain: boolean,
  permissions = machine.admission?.permissions
): void => {
  const { principal } = machine.admission as Admission
  const verdict = machine.context.rules.publish(topic, machine.clientId, principal.user, permissions, retain)
  machine.charge(8)
  machine.lastTopic = topic
  machine.lastRetain = retain
  machine.lastEpoch = machine.context.epoch
  machine.lastTarget = verdict.topic
  machine.lastDueMs = verdict.dueMs
  machine.lastReason = verdict.reasonCode
}

const isText = (publish: ParsedPublish): boolean => isUtf8(publish.buffer.subarray(publish.payloadStart, publish.payloadEnd))

const refused = ({ clientId, connection, context, lastTopic, session }: ConnectionMachine, reasonCode: number): void => {
  context.counters.publishesRefused++
  if (session !== undefined) session.refusedCount++
  const reason = `0x${reasonCode.toString(16)}`
  context.log("info", "publish refused", { clientId, address: connection.remoteAddress, topic: lastTopic, reason })
}

/** A refused publish: told in version 5; before it, acknowledged and dropped [MQTT-3.3.5-2]. */
const refuse = (machine: ConnectionMachine, token: number, reasonCode: number): void => {
  refused(machine, reasonCode)
  machine.answers.finish(token, machine.version === 5 ? reasonCode : ReasonCode.success)
}

const messageOf = (machine: ConnectionMachine, publish: ParsedPublish, origin: string | undefined): Message => {
  const { qos } = publish
  const messageExpirySeconds = publish.properties?.messageExpirySeconds
  const nowMs = machine.context.receivedAtMs
  return new Message(
    machine.lastTarget,
    publish.buffer,
    publish.payloadStart,
    publish.payloadEnd,
    qos,
    publish.retain,
    publish.properties,
    nowMs,
    messageExpirySeconds === undefined ? 0 : nowMs + messageExpirySeconds * 1000,
    machine.clientId,
    origin
  )
}

const send = (
  machine: ConnectionMachine,
  publish: ParsedPublish,
  topic: string,
  origin: string | undefined,
  token: number,
  pipeline: Pipeline | undefined
): void => {
  const { lastTarget: target, lastDueMs: dueMs } = machine
  const { qos } = publish
  const message = messageOf(machine, publish, origin)
  const { account, space } = (machine.admission as Admission).tenant
  const sizeBytes = publish.payloadEnd - publish.payloadStart
  const tooLarge = account.sizeRefusal(sizeBytes)
  if (tooLarge !== undefined) return refuseByQuota(machine, qos, token, tooLarge, true)
  const noRoom = space.storageRefusal(account, message, dueMs !== undefined)
  if (noRoom !== undefined) return refuseByQuota(machine, qos, token, noRoom, false)
  account.received(1, sizeBytes)
  if (target === topic && dueMs === undefined) message.cache = receivedFrame(publish, machine.version)
  if (pipeline !== undefined && isIntercepted(machine, pipeline, publish)) pass(machine, pipeline, message, token)
  else if (!route(machine, message, qos === 0 ? undefined : machine.answers, token)) refuseOverLimit(machine, qos, token)
}

const isIntercepted = (machine: ConnectionMachine, pipeline: Pipeline, { properties }: ParsedPublish): boolean => {
  if (properties?.hasUserProperties === true) return pipeline.isActiveFor(properties)
  machine.isPipelineIdle ||= !pipeline.isActiveFor(undefined)
  return !machine.isPipelineIdle
}

/** False where a limit of delayed or retained messages refuses it, or the disk reserve or a full heap refuses a delayed one. */
const route = (machine: ConnectionMachine, message: Message, acknowledger: Acknowledger | undefined, token: number): boolean => {
  const { principal, tenant } = machine.admission as Admission
  const { space } = tenant
  const { lastDueMs: dueMs } = machine
  const { qos } = message
  if (message.retain && qos > 0 && space.refusesRetained(message)) return false
  if (dueMs !== undefined) {
    const atMs = dueMs(message.publishedAtMs)
    const scheduled = acknowledger && new Scheduled(acknowledger)
    const id =
      atMs === undefined || space.log.isAtReserve || space.delayed.isHeapFull()
        ? undefined
        : space.delayed.schedule(message, atMs, scheduled, token, principal.user, undefined, principal.external)
    return id !== undefined || qos === 0
  }
  if (space.refusesBroadcast(message)) {
    // As after a failed write, a client of MQTT 3 gets no acknowledgement, and sends the message again.
    acknowledger?.refused?.(token, broadcastQueueFull.message, true)
    acknowledger?.acknowledged(token, broadcastQueueFull, 0, -1, -1)
    return true
  }
  const matched = space.publish(message, acknowledger, token)
  if (matched === 0 && machine.session !== undefined) {
    space.onMessageEvent?.({ event: "message.dropped", message, client: machine.session, qos, reason: "no_subscribers" })
  }
  // A delivery copies the payload, unless it is large enough to be shared.
  machine.charge(2 + matched * (1 + Math.min((message.payloadEnd - message.payloadStart) >> 9, 64)))
  return true
}

const explain = (machine: ConnectionMachine, qos: number, token: number, reason: string): void => {
  if (qos > 0 && machine.version === 5 && machine.problemInformation) machine.answers.explain(token, reason)
}

const refuseOverLimit = (machine: ConnectionMachine, qos: number, token: number): void => {
  const kind = machine.lastDueMs === undefined ? "retained" : "delayed"
  const isAtReserve = (machine.admission as Admission).tenant.space.log.isAtReserve
  const also = machine.lastDueMs !== undefined && machine.lastRetain ? " or for retained ones" : ""
  const overLimit = `the message exceeds a limit for ${kind} messages (settings mqtt.${kind}.*)${also}`
  explain(machine, qos, token, isAtReserve ? reserveReached.message : overLimit)
  refuseLater(machine, qos, token, ReasonCode.quotaExceeded)
}

/** A client of MQTT 3 can only be disconnected. It would send a message that is too large again and again, so that one is dropped instead. */
const refuseByQuota = (machine: ConnectionMachine, qos: number, token: number, reason: string, isFinal: boolean): void => {
  const { clientId, context, lastTopic: topic, loginTenant } = machine
  context.log("info", "a quota refused a publish", { clientId, topic, reason }, loginTenant)
  explain(machine, qos, token, reason)
  if (qos === 0 || !isFinal || machine.version === 5) return refuseLater(machine, qos, token, ReasonCode.quotaExceeded)
  machine.answers.drop(token)
  refuse(machine, token, ReasonCode.quotaExceeded)
}

const codeByRefusal: Readonly<Record<Refusal["code"], number>> = {
  invalid: ReasonCode.payloadFormatInvalid,
  denied: ReasonCode.notAuthorized,
  "too-large": ReasonCode.quotaExceeded,
  failed: ReasonCode.implementationSpecificError
}

const sourceOf = ({ admission, clientId, lastDueMs }: ConnectionMachine, { topic }: Message) => {
  const { tenant, user } = (admission as Admission).principal
  const cause = lastDueMs === undefined ? "publish" : "delayed"
  return { tenant, protocol: "mqtt", cause, destination: topic, clientId, user } as const
}

const draftOf = ({ admission, clientId, context, options }: ConnectionMachine, message: Message): TopicDraft => {
  const { permissions, principal } = admission as Admission
  return new TopicDraft(message, {
    judge: (topic) => context.rules.publishRules.judge(topic, { clientId, user: principal.user, permissions }, message.retain),
    sizeBytesMax: options.packetSizeMax
  })
}

const pass = (machine: ConnectionMachine, pipeline: Pipeline, given: Message, token: number): void => {
  const { qos } = given
  const draft = draftOf(machine, given)
  const size = given.payloadEnd - given.payloadStart
  const { refusal, trace } = pipeline.pass(sourceOf(machine, given), draft, { "messaging.message.body.size": size })
  machine.charge(8 + (size >> 7))
  if (refusal?.divert !== undefined) return divert(machine, given, token, refusal.divert)
  if (refusal !== undefined) {
    explain(machine, qos, token, refusal.reason)
    return refuseLater(machine, qos, token, codeByRefusal[refusal.code])
  }
  const message = draft.result()
  const answers = qos === 0 ? undefined : machine.answers
  if (trace === undefined) {
    if (!route(machine, message, answers, token)) refuseOverLimit(machine, qos, token)
    return
  }
  trace.around(message, answers, (acknowledger) => {
    if (route(machine, message, acknowledger, token)) return
    trace.end("quota")
    refuseOverLimit(machine, qos, token)
  })
}

const notStored = definiteError({ reason: "io", message: "a diverted message was not stored" })

const divert = ({ answers }: ConnectionMachine, { origin, qos }: Message, token: number, store: () => Promise<unknown>): void => {
  const answer = (error: StorageError | undefined) => qos > 0 && answers.acknowledged(token, error, 1, -1)
  const write = () =>
    void store().then(
      () => answer(undefined),
      () => answer(notStored)
    )
  // A retry after a crash must have the same source id.
  if (origin === undefined) write()
  else answers.whenOriginDurable(token, write)
}

/** A message that the broker has failed on, or has no room for, is not acknowledged in any version. */
const refuseLater = (machine: ConnectionMachine, qos: number, token: number, reasonCode: number): void => {
  if (qos === 0) return refused(machine, reasonCode)
  machine.answers.drop(token)
  if (reasonCode !== codeByRefusal.failed && reasonCode !== ReasonCode.quotaExceeded) return refuse(machine, token, reasonCode)
  refused(machine, reasonCode)
  machine.answers.repeat(token, reasonCode)
}

/** A delayed message counts as one that somebody gets, and is not in the log yet. */
class Scheduled implements Acknowledger {
  constructor(private readonly answers: Acknowledger) {}

  acknowledged(token: number, error: StorageError | undefined): void {
    this.answers.acknowledged(token, error, 1, -1, -1)
  }
}
