/**
 * CONNECT and CONNACK [MQTT5 3.1, 3.2]: judges the packet, has the client authenticated, opens its session, answers.
 */
import { anyTransportKindOf } from "@effectmq/network/connections/Connection"
import { requestsByConnection } from "@effectmq/network/listeners/Inlet"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type { Authenticated, ClientIds } from "../ConnectionContext.js"
import { encodeAuth } from "../../../codec/Auth.js"
import { encodeConnack } from "../../../codec/Connack.js"
import { type ConnackFields, type ConnectPacket, packetSizeLimit, remainingLengthMax, type Will } from "../../../codec/Packets.js"
import { ReasonCode } from "../../../codec/ReasonCode.js"
import type { Credentials } from "@effectmq/security/Authenticator"
import type { Admission, LoginAnswer, LoginExchange, Refusal, RelayedLogin } from "../ConnectionContext.js"
import type { ConnectionMachine } from "../ConnectionMachine.js"
import { pauseFor } from "../pauseFor.js"
import { admitAutomatic, judgeReturning } from "../ClientRights.js"
import { atQos, learnToConnect } from "../learnRights.js"
import type { MqttOptions } from "../../../MqttOptions.js"
import { passOn } from "../../passOn.js"
import { pacedAnswer } from "../../pacedAnswer.js"
import type { Session } from "../../../sessions/core/Session.js"
import { fillIn, fillInFilter } from "@effectmq/messaging/topics/core/TopicRewrite"
import { broadcastQueueFull } from "@effectmq/messaging/routing/Publish"
import { hasFailed } from "@effectmq/security/guards/PartGuard"
import { followPacketTrace } from "../../followPacketTrace.js"
import { reportConnack, reportLogin } from "../accessEvents.js"
import { resumeParser } from "../../resumeParser.js"

const smallConnectBytesMax = 4096

/** A will is kept for as long as its connection lasts, so a large one is new state. */
const judgeMemory = ({ will }: ConnectPacket, bytes: Buffer | undefined, { of }: Budget): Refusal | undefined => {
  const bytesMax = Math.max(smallConnectBytesMax, of.will.bytesMax)
  return will !== undefined && (bytes?.length ?? 0) > bytesMax ? noMemoryForWill : undefined
}

export const handleConnect = (machine: ConnectionMachine, packet: ConnectPacket): void => {
  const { context, options } = machine
  machine.version = packet.version
  machine.problemInformation = packet.requestProblemInformation
  machine.packetSizeMax = Math.min(packet.maximumPacketSize, packetSizeLimit)
  machine.receiveMaximum = packet.receiveMaximum
  // An empty id is replaced by one of ours [MQTT-3.1.3-6], [MQTT-3.1.3-7]; the decoder refuses it where it may not be.
  machine.clientId = packet.clientId === "" ? context.randomClientId() : packet.clientId
  const { parser } = machine
  followPacketTrace(machine)
  if (parser.connectBytes !== undefined) parser.tap?.received(parser.connectBytes, 0, parser.connectBytes.length)
  machine.connect = packet
  const credentials: Credentials = credentialsOf(machine, packet)
  machine.loginTenant = machine.relayed?.principal.tenant ?? context.login.tenantOf(credentials)
  const refusal =
    judge(packet, options) ??
    (context.shuttingDown ? shuttingDown : judgeMemory(packet, parser.connectBytes, machine.budget.node))
  if (refusal !== undefined) {
    refuseLogin(machine, refusal)
    return
  }
  machine.state = "authenticating"
  machine.connectExpirySeconds = requestedExpirySeconds(packet, options)
  holdBack(machine)
  const { authenticationMethod: method } = packet
  if (machine.relayed !== undefined) {
    machine.authenticationMethod = method
    context.login.relayed(machine.relayed, credentials, (answer) => answered(machine, answer))
    return
  }
  if (method === undefined) return awaitAnswer(machine, (done) => context.login.login(credentials, done))
  machine.authenticationMethod = method
  context.login.exchange(method, credentials, (exchange) => {
    if (machine.state !== "authenticating") return
    if ("reasonCode" in exchange) {
      reportLogin(machine, exchange.reasonCode, exchange.tenant)
      refuseLogin(machine, exchange)
      return
    }
    machine.exchange = exchange
    awaitAnswer(machine, (done) => exchange.step(packet.authenticationData ?? Buffer.alloc(0), done))
  })
}

/** If the client leaves first, its login is withdrawn, so that it does not hold up those of others. */
const awaitAnswer = (
  machine: ConnectionMachine,
  ask: (done: (answer: LoginAnswer) => void) => ReturnType<LoginExchange["step"]>
): void => {
  let isAnswered = false
  const stop = ask((answer) => {
    isAnswered = true
    machine.stopWaiting = undefined
    answered(machine, answer)
  })
  if (!isAnswered) machine.stopWaiting = stop ?? undefined
}

const shuttingDown: Refusal = { reasonCode: ReasonCode.serverUnavailable, message: "the server is shutting down" }
const noMemoryForWill: Refusal = { reasonCode: ReasonCode.quotaExceeded, message: "the broker has no memory for a large will" }
const oldSessionStored: Refusal = {
  reasonCode: ReasonCode.serverUnavailable,
  message: "the end of the previous session cannot be stored: try again"
}

/** What can be said without knowing who it is. */
const judge = (packet: ConnectPacket, options: MqttOptions): Refusal | undefined => {
  const { clientId, version, will } = packet
  if (version === 3 && options.strictClientIds && clientId.length > 23) {
    return { reasonCode: ReasonCode.clientIdentifierNotValid, message: "a client id of MQTT 3.1 has at most 23 characters" }
  }
  if (clientId.length > options.clientIdLengthMax) {
    return {
      reasonCode: ReasonCode.clientIdentifierNotValid,
      message: `a client id has at most ${options.clientIdLengthMax} characters`
    }
  }
  if (will !== undefined) {
    // [MQTT-3.2.2-12], [MQTT-3.2.2-13]
    if (will.qos > options.maximumQos)
      return { reasonCode: ReasonCode.qosNotSupported, message: "the QoS of the will is not supported" }
    if (will.retain && !options.retainAvailable) {
      return { reasonCode: ReasonCode.retainNotSupported, message: "retained messages are not supported" }
    }
  }
  return undefined
}

/** How long the session outlives its connection, in seconds; before 5.0 Clean Session alone decides. */
const requestedExpirySeconds = (packet: ConnectPacket, options: MqttOptions): number => {
  const requested = packet.version === 5 ? (packet.sessionExpirySeconds ?? 0) : packet.cleanStart ? 0 : 0xffffffff
  return Math.min(requested, options.sessionExpirySecondsMax)
}

export const credentialsOf = (machine: ConnectionMachine, packet: ConnectPacket): Credentials => ({
  tenant: machine.options.tenant,
  clientId: machine.clientId,
  username: packet.username,
  password: packet.password,
  certificateCommonName: machine.connection.peerCertificate?.commonName,
  certificate: machine.connection.peerCertificate,
  address: machine.connection.remoteAddress,
  request: requestsByConnection.get(machine.connection),
  listener: `mqtt.${anyTransportKindOf(machine.connection.transport, machine.connection.isQuic)}`
})

/**
 * Nothing more is taken from the client until it is known who it is. It is read from until something more comes: the end of one who gives
 * up must be seen.
 */
const holdBack = (machine: ConnectionMachine): void => {
  machine.parser.stop()
  machine.connection.answering(true)
}

const goOn = (machine: ConnectionMachine): void => {
  machine.connection.answering(false)
  machine.connection.resume(pauseFor.login)
  resumeParser(machine)
}

/** The next message of enhanced authentication before CONNACK. */
export const continueLogin = (machine: ConnectionMachine, data: Uint8Array): void => {
  holdBack(machine)
  awaitAnswer(machine, (done) => machine.exchange?.step(data, done))
}

const answered = (machine: ConnectionMachine, answer: LoginAnswer): void => {
  if (machine.state !== "authenticating") return
  if (answer.kind === "refused") {
    if (machine.relayed === undefined) reportLogin(machine, answer.refusal.reasonCode, answer.refusal.tenant)
    refuseLogin(machine, answer.refusal)
  } else if (answer.kind === "continue") {
    const authenticationMethod = machine.authenticationMethod as string
    const authenticationData = answer.data
    encodeAuth(
      machine.connection,
      { reasonCode: ReasonCode.continueAuthentication, authenticationMethod, authenticationData },
      machine.packetSizeMax
    )
    goOn(machine)
  } else {
    const { principal } = answer.admission
    machine.loginTenant = principal.tenant
    // The node that relays a client has reported its login.
    if (machine.relayed === undefined) reportLogin(machine, ReasonCode.success, principal.tenant, principal)
    claimId(machine, answer.admission, answer.data)
  }
}

/**
 * In a cluster the client id must be this connection's before anything else; where the session is on another node, that one has the
 * connection from here on. An id of ours nobody else has.
 */
const claimId = (machine: ConnectionMachine, client: Authenticated, data: Uint8Array | undefined): void => {
  const { clientId, connect, context, relayed } = machine
  const { principal, tenant } = client
  if (tenant !== undefined) return admitAlive(machine, { ...client, tenant }, data, () => {})
  const isWaiting = () => machine.state === "authenticating"
  const request = {
    tenant: principal.tenant,
    clientId,
    isClean: connect?.cleanStart === true,
    isAssigned: connect?.clientId === "",
    isPersistent: machine.connectExpirySeconds > 0,
    relayed,
    isWaiting
  }
  machine.connection.answering(true)
  const placed: Parameters<ClientIds["place"]>[1] = (place, settled) => {
    const { relay } = context
    machine.connection.answering(false)
    if (!isWaiting()) {
      settled()
    } else if (place.is === "here") {
      admitAlive(machine, { ...client, tenant: place.tenant }, data, settled)
    } else if (place.is === "there" && relay !== undefined) {
      const authenticationData = data && Buffer.from(data).toString("base64")
      const word: RelayedLogin = { principal, authenticationData, groupId: place.groupId, retryCount: relayed?.retryCount }
      const { connection } = machine
      machine.handTo((first) => {
        // A client that another node has relayed goes back there, so that it does not depend on this node.
        const back = relay.wayBack(connection) && context.follow?.(connection, word, settled)
        const handler = back ?? passOn({ relay, follow: context.follow }, connection, place.home, word, settled)
        for (const chunk of first) handler.onData(chunk)
        return handler
      })
    } else {
      settled()
      const why = place.is === "unavailable" ? place.why : "the session is on another node"
      refuseLogin(machine, { reasonCode: ReasonCode.serverUnavailable, message: `${why}: try again`, tenant: principal.tenant })
    }
  }
  // A node without shard groups answers at once, while the parser is still in the chunk that has CONNECT and the packets after it.
  context.clientIds?.place(request, (place, settled) =>
    place.is === "there" ? machine.parser.whenIdle(() => placed(place, settled)) : placed(place, settled)
  )
}

const refuseLogin = (machine: ConnectionMachine, refusal: Refusal): void => {
  const { clientId, connection } = machine
  const { tenant = machine.loginTenant } = refusal
  const fields = { clientId, address: connection.remoteAddress, reason: refusal.message }
  machine.context.log("info", "client refused", fields, tenant)
  machine.refuse(refusal.reasonCode, refusal.message, tenant)
}

const banned: Refusal = { reasonCode: ReasonCode.banned, message: "banned" }
const loginEnded: Refusal = { reasonCode: ReasonCode.notAuthorized, message: "the login is no longer valid" }
const rightsUnknown: Refusal = { reasonCode: ReasonCode.serverUnavailable, message: "the rights cannot be checked now" }

/** A takeover waits about 5 s at most for the old connection's packets that are behind an interceptor, which may end with DISCONNECT. */
const takeoverWait = { pauseMs: 20, countMax: 250 }

/**
 * Under load a client that gave up and came again may be heard in the other order: before the older connection throws out the newer, its
 * end, which then has arrived with its CONNECT, gets a turn to be read.
 */
const admitAlive = (
  machine: ConnectionMachine,
  admission: Admission,
  data: Uint8Array | undefined,
  settled: () => void,
  waitCount = 0
): void => {
  const { account, registry, space } = admission.tenant
  const learning = learnToConnect(machine, admission)
  if (learning !== undefined) {
    machine.stopWaiting = () => admission.permissions.withdraw?.()
    return void learning.then((isAnswered) => {
      machine.stopWaiting = undefined
      if (machine.state === "authenticating" && !isAnswered) refuseLogin(machine, rightsUnknown)
      if (machine.state === "authenticating") admitAlive(machine, admission, data, settled, waitCount)
      else settled()
    })
  }
  const former = registry.get(machine.clientId)?.client
  if (former === undefined) {
    return account.claimConnection((isGranted) => {
      if (machine.state === "authenticating") admit(machine, admission, data, isGranted)
      settled()
    })
  }
  const isBehind = () => registry.get(machine.clientId)?.client?.isBehindInterceptor === true
  const wasBehind = isBehind()
  const takeOver = () => {
    registry.get(machine.clientId)?.client?.handleWaitingInput?.()
    if ((wasBehind || isBehind()) && waitCount < takeoverWait.countMax) {
      const again = () =>
        machine.state === "authenticating" ? admitAlive(machine, admission, data, settled, waitCount + 1) : settled()
      return void space.time.after(takeoverWait.pauseMs, again)
    }
    // The new connection takes the place of the old one.
    if (machine.state === "authenticating") admit(machine, admission, data, true)
    settled()
  }
  // The turn that is under way may be past reading.
  const awaitReading = () => space.time.afterTick(() => space.time.afterTick(takeOver))
  if (former.fetchInput === undefined) awaitReading()
  else former.fetchInput(awaitReading)
}

/** A tenant without room may still set a will of this size, because its consumers may be what frees space. */
const smallWillBytesMax = 1024

const admit = (
  machine: ConnectionMachine,
  admission: Admission,
  data: Uint8Array | undefined,
  isGranted: boolean | undefined
): void => {
  const { account } = admission.tenant
  const packet = machine.connect as ConnectPacket
  const { context, clientId } = machine
  if (admission.tenant.isClosed()) return refuseLogin(machine, shuttingDown)
  const { principal } = admission
  // A review of rights sees only clients with a session, and this one may have waited for its client id since its login.
  const loss = context.login.lossOf({ principal, clientId, address: machine.connection.remoteAddress })
  if (loss !== undefined) return refuseLogin(machine, loss.reason === "banned" ? banned : loginEnded)
  const { external, user } = principal
  let will: Will | undefined = packet.will
  if (will !== undefined) {
    const verdict = context.rules.publish(will.topic, clientId, user)
    if (verdict.reasonCode !== 0 || verdict.dueMs !== undefined) {
      refuseLogin(machine, { reasonCode: ReasonCode.topicNameInvalid, message: "invalid will topic" })
      return
    }
    will = { ...will, topic: verdict.topic }
    const permissions = atQos(admission.permissions, will.qos)
    if (!permissions.publish(will.topic, will.retain) || permissions.deniesAsKey?.(will.topic) === true) {
      if (hasFailed(admission.permissions))
        refuseLogin(machine, { reasonCode: ReasonCode.serverUnavailable, message: "the rights cannot be checked now" })
      else refuseLogin(machine, { reasonCode: ReasonCode.notAuthorized, message: "not authorized to publish the will" })
      return
    }
    const { length } = will.payload
    const overQuota = account.sizeRefusal(length) ?? (length > smallWillBytesMax ? account.storageRefusal(0) : undefined)
    if (overQuota !== undefined)
      return refuseLogin(machine, { reasonCode: ReasonCode.quotaExceeded, message: `the will is refused: ${overQuota}` })
    if (admission.tenant.registry.wills.isBacklogFull)
      return refuseLogin(machine, { reasonCode: ReasonCode.quotaExceeded, message: "too many wills wait for the tenant's rate" })
    // A will cannot be refused when it is due, so clients that connect and drop would fill the queue without a limit.
    if (admission.tenant.space.refusesBroadcast({ topic: will.topic, qos: will.qos, publisher: clientId })) {
      refuseLogin(machine, { reasonCode: ReasonCode.quotaExceeded, message: broadcastQueueFull.message })
      return
    }
  }
  const { registry } = admission.tenant
  const known = registry.get(clientId)
  const takesOver = known?.client !== undefined
  if (!takesOver && account.refusesConnection(isGranted)) {
    refuseLogin(machine, { reasonCode: ReasonCode.quotaExceeded, message: "the tenant's client limit is reached" })
    return
  }
  const isOneMore = machine.connectExpirySeconds > 0 && known?.durable !== true
  if (isOneMore && registry.persistentCount >= context.options.persistentSessionsMax) {
    refuseLogin(machine, {
      reasonCode: ReasonCode.quotaExceeded,
      message: "the tenant's persistent session limit is reached: see mqtt.session.persistentMax"
    })
    return
  }
  if (isOneMore && admission.tenant.space.retained.isHeapFull()) {
    refuseLogin(machine, {
      reasonCode: ReasonCode.quotaExceeded,
      message: "the broker has no memory for a new persistent session"
    })
    return
  }
  if (known?.belongsToAnother(user) === true) {
    const { remoteAddress: address } = machine.connection
    const fields = { clientId, address, user, was: known.user }
    context.log("info", "ended a session: another user connected with its client id", fields, admission.principal.tenant)
  }
  if (takesOver) {
    const fields = { clientId, address: machine.connection.remoteAddress, from: known.address }
    context.log("info", "session taken over", fields, admission.principal.tenant)
  }
  machine.admitAs(admission)
  const { session, present } = registry.open(
    {
      clientId,
      version: packet.version,
      cleanStart: packet.cleanStart,
      expirySeconds: machine.connectExpirySeconds,
      will,
      user,
      external,
      address: machine.connection.remoteAddress
    },
    machine
  )
  machine.session = session
  machine.owner = session
  const proceed = () => registry.wills.pending.whenPublished(clientId, () => welcome(machine, session, present, data))
  const refuse = () => machine.session === session && refuseLogin(machine, oldSessionStored)
  const afterOldSession = () => registry.ending.whenDurable(clientId, (isDurable) => (isDurable ? proceed() : refuse()))
  const { journal } = session.context
  if (session.durable) session.afterWrite(pacedAnswer(session, proceed))
  // A crash from now on must publish the will [MQTT-3.1.2-8].
  else if (will !== undefined) journal.whenWritten(clientId, pacedAnswer(session, afterOldSession))
  else afterOldSession()
  machine.holdBack()
}

const welcome = (machine: ConnectionMachine, session: Session, present: boolean, data: Uint8Array | undefined): void => {
  if (machine.state !== "authenticating" || session.client !== machine) return
  const { context, connection } = machine
  const packet = machine.connect as ConnectPacket
  machine.stopWaiting?.()
  machine.stopWaiting = undefined
  machine.parser.connectBytes = undefined
  const keepAliveSeconds = keepAliveOf(packet, machine.options)
  const fields = connackFields(machine, packet, present, keepAliveSeconds, data)
  if (!encodeConnack(connection, packet.version, fields, machine.packetSizeMax)) {
    machine.close("protocol-error")
    return
  }
  reportConnack(machine, ReasonCode.success)
  machine.connect = undefined
  machine.exchange = undefined
  machine.state = "connected"
  machine.accepted = true
  machine.keepAliveSeconds = keepAliveSeconds
  context.counters.connectsAccepted++
  connection.established()
  // One and a half times the keep alive [MQTT-3.1.2-22].
  connection.setIdleTimeout(keepAliveSeconds * 1500)
  machine.setOutboundAliases(Math.min(packet.topicAliasMaximum, machine.options.topicAliasMaximum))
  machine.followRate()
  if (present) judgeReturning(machine, session)
  if (machine.state !== "connected") return
  session.attach(machine, machine.receiveMaximum)
  subscribeAutomatically(machine, session)
  const { cleanStart } = packet
  machine.admission?.tenant.registry.events.connected(session, { localPort: connection.localPort, keepAliveSeconds, cleanStart })
  goOn(machine)
}

/** Server Keep Alive [MQTT-3.1.2-21] where the client asks for more than is allowed; older clients cannot be told. */
const keepAliveOf = (packet: ConnectPacket, options: MqttOptions): number => {
  const { keepAliveSeconds, version } = packet
  if (version !== 5 || options.keepAliveSecondsMax === 65_535) return keepAliveSeconds
  return keepAliveSeconds === 0 ? options.keepAliveSecondsMax : Math.min(keepAliveSeconds, options.keepAliveSecondsMax)
}

const connackFields = (
  machine: ConnectionMachine,
  packet: ConnectPacket,
  sessionPresent: boolean,
  keepAliveSeconds: number,
  authenticationData: Uint8Array | undefined
): ConnackFields => {
  const { authenticationMethod, clientId, connectExpirySeconds, options } = machine
  const { responseInformation } = options
  return {
    sessionPresent,
    reasonCode: ReasonCode.success,
    // Told where it is not what the client asked for [MQTT5 3.2.2.3.2].
    sessionExpirySeconds: connectExpirySeconds === (packet.sessionExpirySeconds ?? 0) ? undefined : connectExpirySeconds,
    receiveMaximum: options.receiveMaximum === 65_535 ? undefined : options.receiveMaximum,
    maximumQos: options.maximumQos === 2 ? undefined : options.maximumQos,
    retainAvailable: options.retainAvailable ? undefined : false,
    // Some clients take no more than what a remaining length can say, though the fixed header comes on top.
    maximumPacketSize: options.packetSizeMax >= packetSizeLimit ? undefined : Math.min(options.packetSizeMax, remainingLengthMax),
    assignedClientId: packet.clientId === "" ? clientId : undefined,
    topicAliasMaximum: options.topicAliasMaximum === 0 ? undefined : options.topicAliasMaximum,
    wildcardSubscriptionAvailable: options.wildcardSubscriptionAvailable ? undefined : false,
    subscriptionIdentifiersAvailable: options.subscriptionIdentifiersAvailable ? undefined : false,
    sharedSubscriptionAvailable: options.sharedSubscriptionAvailable ? undefined : false,
    serverKeepAliveSeconds: keepAliveSeconds === packet.keepAliveSeconds ? undefined : keepAliveSeconds,
    // Only where it was asked for [MQTT-3.1.2-28].
    responseInformation:
      packet.requestResponseInformation && responseInformation !== undefined
        ? fillIn(responseInformation, clientId, machine.admission?.principal.user)
        : undefined,
    authenticationMethod,
    authenticationData
  }
}

const subscribeAutomatically = (machine: ConnectionMachine, session: Session): void => {
  const { options, rules } = machine.context
  for (const automatic of options.automaticSubscriptions) {
    const text = fillInFilter(automatic.filter, session.clientId, session.user)
    if (text === undefined || session.isSubscribed(text)) continue
    const target = rules.subscribe(text, session.clientId, session.user, machine.options)
    if (typeof target === "number" || session.exclusivelyTaken(target)) continue
    if (!admitAutomatic(session, (machine.admission as Admission).permissions, target.text, target.filter)) continue
    const { qos, noLocal, retainAsPublished, retainHandling } = automatic
    session.subscribe(target, { qos, noLocal, retainAsPublished, retainHandling, subscriptionId: undefined })?.()
  }
}
