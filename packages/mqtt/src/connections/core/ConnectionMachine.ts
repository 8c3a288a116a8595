/**
 * One MQTT connection: the state that the files in `packets/` share, one for each control packet, and the ways out to the client.
 * `ClientConnection` gives them the packets.
 *
 * States: `awaiting` CONNECT, `authenticating` (the parser is stopped, or takes AUTH alone), `connected`, `closing`.
 *
 * Invariants
 * - CONNACK is the first packet sent [MQTT-3.2.0-1]; nothing is sent after DISCONNECT [MQTT-3.14.4-1].
 * - `closing` is final: nothing is handled or written any more.
 * - Acknowledgements leave in the order of their PUBLISH packets.
 */
import type { Message, QoS } from "@effectmq/messaging/messages/Message"
import type { CloseReason, Connection, ConnectionHandler } from "@effectmq/network/connections/Connection"
import type { RateLimiter } from "@effectmq/security/rates/core/RateLimiter"
import type { ConnectionBudget } from "@effectmq/network/budgets/ConnectionBudget"
import { encodePubrel } from "../../codec/Acknowledgement.js"
import { encodeConnack } from "../../codec/Connack.js"
import { encodeDisconnect } from "../../codec/Disconnect.js"
import type { MalformedPacket } from "../../codec/MalformedPacket.js"
import { type PacketHandler, PacketParser, packetSizeAt, shortage } from "../../codec/PacketParser.js"
import { type ConnectPacket, type ControlPacket, packetSizeLimit, type ProtocolVersion } from "../../codec/Packets.js"
import type { ParsedPublish } from "../../codec/ParsedPublish.js"
import { encodePublish, type PublishExtras } from "../../codec/PublishEncoder.js"
import { mayCarry, ReasonCode } from "../../codec/ReasonCode.js"
import type { DisconnectReason } from "../../sessions/core/ClientEvents.js"
import type { Admission, ConnectionContext, LoginExchange, RelayedLogin } from "./ConnectionContext.js"
import type { MqttOptions } from "../../MqttOptions.js"
import { PublishAnswers, type PublisherConnection } from "./PublishAnswers.js"
import type { Session } from "../../sessions/core/Session.js"
import type { SessionOutput } from "../../sessions/core/SessionPorts.js"
import { InboundAliases, OutboundAliases } from "./TopicAliases.js"
import { reportConnack } from "./accessEvents.js"
import { followRate, limitRate, type RateLimited } from "./limitRate.js"
import { hasWaitedLately, type TenantRateWaits } from "./waitForTenantRate.js"
import { pauseFor } from "./pauseFor.js"
import { detailOfClose, endedByReason, needsDetail } from "../endedByReason.js"
import { withTold } from "../MovedConnection.js"
import { resumeParser } from "../resumeParser.js"

export type ConnectionState = "awaiting" | "authenticating" | "connected" | "closing"

/** One for all connections: the encoder is done with it when it returns. */
const extras: PublishExtras = {
  topicAlias: 0,
  topicOmitted: false,
  messageExpirySeconds: undefined,
  subscriptionIdentifiers: undefined
}

export abstract class ConnectionMachine
  implements ConnectionHandler, PacketHandler, PublisherConnection, RateLimited, SessionOutput
{
  state: ConnectionState = "awaiting"
  version: ProtocolVersion = 4
  clientId = ""
  accepted = false
  /** Until the connection leaves it. */
  session: Session | undefined = undefined
  /** The same, and afterwards: what was published is taken over later. */
  owner: Session | undefined = undefined
  admission: Admission | undefined = undefined
  /** The tenant of the login, which is known before the client is admitted. */
  loginTenant: string | undefined = undefined
  /** The CONNECT while it is judged; undefined otherwise. */
  connect: ConnectPacket | undefined = undefined
  /** Method and conversation of enhanced authentication. */
  authenticationMethod: string | undefined = undefined
  exchange: LoginExchange | undefined = undefined
  /** A step of it is being judged. */
  exchangeBusy = false
  /** Largest packet the client takes. */
  packetSizeMax = packetSizeLimit
  receiveMaximum = 65_535
  keepAliveSeconds = 0
  /** PUBCOMP packets that wait for a write. */
  owedPubcomps = 0
  /** Session expiry as CONNECT said, for DISCONNECT [MQTT-3.14.2-2]. */
  connectExpirySeconds = 0
  /** Reason strings and user properties may be sent [MQTT-3.1.2-29]. */
  problemInformation = true
  inboundAliases: InboundAliases | undefined = undefined
  outboundAliases: OutboundAliases | undefined = undefined
  protected owed: PublishAnswers | undefined = undefined
  /** In this turn, the pipeline has declined a message without user properties, so further ones do not ask again. */
  isPipelineIdle = false
  /** The last topic published to, and what it came to (see packets/Publish). */
  lastTopic = ""
  lastRetain = false
  lastEpoch = -1
  lastReason = 0
  lastTarget = ""
  lastDueMs: ((nowMs: number) => number | undefined) | undefined = undefined
  /** Messages from and to this client, and the bytes of their payloads. */
  messagesIn = 0
  bytesIn = 0
  messagesOut = 0
  bytesOut = 0
  rate: RateLimiter | undefined = undefined
  /** Set while the client is not read from because it is over its rate, or its CONNECT is being judged. */
  stopWaiting: (() => void) | undefined = undefined
  tenantRateWaits: TenantRateWaits | undefined = undefined
  chunkMessages = 0
  congestedShard: RateLimited["congestedShard"] = undefined
  private pausedForAcks = false
  private stopExpiry: (() => void) | undefined = undefined
  protected hasYielded = false
  readonly budget: ConnectionBudget
  /** Why the connection ends, where the broker or a DISCONNECT said so. */
  endedBy: DisconnectReason | undefined = undefined
  endDetail: string | undefined = undefined
  readonly parser: PacketParser
  /** As they were when it came: what CONNACK tells the client holds as long as the connection. */
  readonly options: MqttOptions

  constructor(
    readonly connection: Connection,
    readonly context: ConnectionContext,
    /** Another node has let it in, and relays it. */
    readonly relayed?: RelayedLogin
  ) {
    this.options = relayed?.moved === undefined ? context.options : withTold(context.options, relayed.moved.told)
    this.budget = connection.budget
    const memory = this.budget.memoryWithin(context.packetLimits.unfinished)
    this.parser = new PacketParser(this, this.options.packetSizeMax, context.packetLimits, undefined, memory)
    context.counters.connections++
  }

  // --- ConnectionHandler

  onData(chunk: Buffer): void {
    if (this.state === "closing") return
    const { context } = this
    context.counters.bytesReceived += chunk.length
    context.receivedAtMs = context.nowMs()
    const bytes = chunk.length
    this.isPipelineIdle = false
    this.parser.push(chunk)
    if (this.state === "connected") limitRate(this, bytes)
    this.holdBack()
  }

  /** Counts work that a packet has caused. If the turn is over, the next packet waits for another. */
  charge(units: number): void {
    if (this.budget.charge(units) && !this.hasYielded) this.yieldTurn()
  }

  private yieldTurn(): void {
    this.hasYielded = true
    this.parser.stop()
    this.budget.yield(() => {
      this.hasYielded = false
      this.parseHeld()
    })
  }

  protected parseHeld(): void {
    if (this.hasYielded || this.pausedForAcks) return
    this.context.receivedAtMs = this.context.nowMs()
    this.isPipelineIdle = false
    resumeParser(this)
    if (this.state === "connected") limitRate(this, 0)
  }

  onEvicted(): void {
    this.onMalformed(shortage())
  }

  /** Stops reading if the client has sent more than CONNECT before CONNACK. */
  holdBack(): void {
    if (this.state !== "authenticating" || this.parser.heldBytes === 0) return
    if (this.parser.heldBytes > this.options.heldBytesMax)
      return this.refuse(ReasonCode.quotaExceeded, "too much sent before CONNACK")
    this.connection.pause(pauseFor.login)
    // CONNACK only waits for a write by now. If the client closes meanwhile, its packets are still handled.
    if (this.session !== undefined) this.stopWaiting ??= this.budget.holdInput()
  }

  packetSizeAt(written: Buffer, at: number): number {
    return packetSizeAt(written, at)
  }

  onDrain(): void {
    this.session?.drained()
  }

  /** One and a half times the keep alive have passed in silence [MQTT-3.1.2-22]. */
  onIdle(): void {
    // It may well have spoken: nobody listened.
    if (this.stopWaiting !== undefined || hasWaitedLately(this)) return
    this.context.counters.keepAliveTimeouts++
    this.end(ReasonCode.keepAliveTimeout, "nothing was received for one and a half times the keep alive", "idle-timeout")
  }

  onClose(reason: CloseReason): void {
    const { context } = this
    context.counters.connections--
    this.stopExpiry?.()
    this.stopWaiting?.()
    this.parser.close()
    const keepsWill = reason !== "certificate-revoked"
    this.endDetail ??= detailOfClose(reason)
    this.left(this.endedBy ?? (reason === "idle-timeout" ? "keep-alive-timeout" : "connection-lost"), keepsWill)
    this.state = "closing"
  }

  onShutdown(): void {
    this.endedBy = "shutdown"
    if (this.state === "connected") this.end(ReasonCode.serverShuttingDown, "the server is shutting down", "drain")
    else this.refuse(ReasonCode.serverUnavailable, "the server is shutting down")
  }

  // --- PacketHandler

  abstract onPublish(publish: ParsedPublish): void
  abstract onPuback(packetId: number, reasonCode: number): void
  abstract onPubrec(packetId: number, reasonCode: number): void
  abstract onPubrel(packetId: number, reasonCode: number): void
  abstract onPubcomp(packetId: number, reasonCode: number): void
  abstract onPingreq(): void
  abstract onPacket(packet: ControlPacket): void

  onMalformed(error: MalformedPacket): void {
    this.context.counters.protocolErrors++
    if (error.isShortage) this.logShortage(error)
    const { clause, message } = error
    this.tellError(error.reasonCode === ReasonCode.packetTooLarge ? "packet too large" : "protocol error", {
      clause,
      error: message
    })
    if (this.state === "connected") {
      if (this.session !== undefined) this.session.refusedCount++
      this.endedBy = "protocol-error"
      this.end(error.reasonCode, message, "protocol-error")
    } else if (this.state !== "closing") {
      if (this.parser.version !== 0) this.version = this.parser.version
      if (this.parser.version === 0) this.close("protocol-error")
      else this.refuse(error.reasonCode, message)
    }
  }

  /** Nobody did wrong, and whoever runs the broker should know. */
  private logShortage({ message }: MalformedPacket): void {
    const { packetLimits, unfinishedLines } = this.context
    const count = unfinishedLines.take(this.context.nowMs())
    if (count === 0) return
    this.context.log("warn", message, {
      clientId: this.clientId,
      address: this.connection.remoteAddress,
      bytes: packetLimits.unfinishedBytes,
      count
    })
  }

  private tellError(what: string, fields: Readonly<Record<string, unknown>>): void {
    const { clientId, connection } = this
    this.context.log("info", what, { clientId, address: connection.remoteAddress, ...fields }, this.admission?.principal.tenant)
  }

  /** Whether what came may come now; the connection ends where it may not. */
  protected isConnected(): boolean {
    if (this.state === "connected") return true
    this.unexpected()
    return false
  }

  /** While enhanced authentication goes on, only AUTH and DISCONNECT may come [MQTT-3.1.2-30]. */
  private unexpected(): void {
    if (this.state !== "closing") this.protocolError("only AUTH or DISCONNECT may come before CONNACK")
  }

  // --- SessionOutput

  get saturated(): boolean {
    return this.connection.saturated
  }

  publish(
    message: Message,
    qos: QoS,
    packetId: number,
    dup: boolean,
    retain: boolean,
    subscriptionIds: ReadonlyArray<number> | undefined,
    isTraced = false
  ): boolean {
    if (message.mayHaveProperties && !isTraced && this.context.pipeline?.spans.isOn === true) {
      return this.publishTraced(message, qos, packetId, dup, retain, subscriptionIds)
    }
    const { connection, version, packetSizeMax } = this
    const { counters } = this.context
    counters.publishesSent++
    counters.publishBytesSent += message.payloadEnd - message.payloadStart
    this.admission?.tenant.account.sent(1, message.payloadEnd - message.payloadStart)
    this.messagesOut++
    this.bytesOut += message.payloadEnd - message.payloadStart
    if (version !== 5 || (message.expiresAtMs === 0 && subscriptionIds === undefined && this.outboundAliases === undefined)) {
      return encodePublish(connection, version, message, qos, retain, dup, packetId, undefined, packetSizeMax)
    }
    const aliases = this.outboundAliases
    extras.topicAlias = aliases === undefined ? 0 : aliases.aliasOf(message.topic)
    extras.topicOmitted = extras.topicAlias !== 0 && (aliases as OutboundAliases).known
    extras.subscriptionIdentifiers = subscriptionIds
    extras.messageExpirySeconds = message.expiresAtMs === 0 ? undefined : secondsLeft(message, this.context.nowMs())
    const sent = encodePublish(connection, version, message, qos, retain, dup, packetId, extras, packetSizeMax)
    if (!sent && extras.topicAlias !== 0 && !extras.topicOmitted) aliases?.forget(message.topic)
    return sent
  }

  protected abstract publishTraced(...publish: Parameters<SessionOutput["publish"]>): boolean

  pubrel(packetId: number): void {
    this.context.counters.acknowledgementsSent++
    encodePubrel(this.connection, this.version, packetId, ReasonCode.success)
  }

  /** Ends the connection: in version 5 with DISCONNECT, in older ones without a word. */
  end(reasonCode: number, reasonString: string, close: CloseReason = "closed-by-broker", serverReference?: string): void {
    if (this.state === "closing") return
    if (this.state !== "connected") {
      this.refuse(reasonCode, reasonString)
      return
    }
    this.endedBy ??= endedByReason(reasonCode)
    if (needsDetail(this.endedBy)) this.endDetail ??= reasonString
    if (this.endedBy === "taken-over") this.context.counters.takeovers++
    if (this.version === 5) {
      encodeDisconnect(
        this.connection,
        { reasonCode, reasonString: this.problemInformation ? reasonString : undefined, serverReference },
        this.packetSizeMax
      )
    }
    this.close(close)
  }

  abstract reviewRights(): Iterable<void>

  /** What its publishes are answered with. */
  get answers(): PublishAnswers {
    return (this.owed ??= new PublishAnswers(this))
  }

  /** A client of 3.1 or 3.1.1 knows no receive maximum: it is not read from while too much is unacknowledged. */
  pauseForAcks(): void {
    if (this.pausedForAcks) return
    this.pausedForAcks = true
    this.parser.stop()
    this.connection.pause(pauseFor.acknowledgements)
    this.answers.whenRoom(this.options.receiveMaximum / 2, () => {
      this.pausedForAcks = false
      this.connection.resume(pauseFor.acknowledgements)
      this.parseHeld()
    })
  }

  // --- the way out

  /** A packet the protocol forbids. */
  protocolError(message: string, reasonCode: number = ReasonCode.protocolError): void {
    this.context.counters.protocolErrors++
    this.tellError("protocol error", { error: message })
    this.endedBy = "protocol-error"
    this.end(reasonCode, message, "protocol-error")
  }

  /** Answers CONNECT with a reason and ends the connection [MQTT-3.1.4-2]; before CONNECT it ends without a word. */
  refuse(reasonCode: number, reasonString: string, tenant?: string): void {
    if (this.state === "closing") return
    const { relay, shuttingDown } = this.context
    const isUnavailable = reasonCode === ReasonCode.serverUnavailable || reasonCode === ReasonCode.serverShuttingDown
    // The node that has relayed the client then tries another one.
    if (shuttingDown && isUnavailable && relay?.wayBack(this.connection) !== undefined) return this.close("drain")
    this.context.counters.connectsRefused++
    if (this.parser.version !== 0) {
      const text = this.problemInformation ? reasonString : undefined
      const code = mayCarry("connack", reasonCode) ? reasonCode : ReasonCode.serverUnavailable
      encodeConnack(
        this.connection,
        this.version,
        { sessionPresent: false, reasonCode: code, reasonString: text },
        this.packetSizeMax
      )
      reportConnack(this, code, tenant)
    }
    this.endedBy ??= "refused-by-broker"
    this.close("closed-by-broker")
  }

  close(reason: CloseReason): void {
    if (this.state === "closing") return
    const wasConnected = this.session !== undefined
    this.state = "closing"
    this.parser.close()
    if (wasConnected) this.left(this.endedBy ?? "connection-lost", true)
    this.connection.close(reason)
  }

  /** Another handler has the connection from now on, and the client's bytes that are not handled. */
  handTo(take: (first: ReadonlyArray<Buffer>) => ConnectionHandler): void {
    const { connection, parser } = this
    const first = [...(parser.connectBytes === undefined ? [] : [parser.connectBytes]), ...parser.takeUnread()]
    this.state = "closing"
    parser.close()
    this.context.counters.connections--
    this.stopExpiry?.()
    this.stopWaiting?.()
    connection.established()
    connection.setIdleTimeout(0)
    connection.handTo(take(first))
    connection.resume(pauseFor.login | pauseFor.acknowledgements | pauseFor.rate | pauseFor.move)
  }

  /** The session is without this connection from now on. Called once or more; the first counts. */
  left(reason: DisconnectReason, keepWill: boolean, expirySeconds?: number): void {
    const { session, admission } = this
    if (session === undefined || admission === undefined) return
    this.session = undefined
    admission.tenant.registry.closed(session, this, reason, keepWill, expirySeconds)
    if (this.accepted && session.lastDisconnect !== undefined)
      this.context.disconnects?.note(admission.principal.tenant, this.clientId, session.lastDisconnect)
    if (reason === "keep-alive-timeout") this.tellError("keep-alive timeout", { keepAliveSeconds: this.keepAliveSeconds })
  }

  // --- setting up

  /** The client has authenticated, for the first time or again. */
  admitAs(admission: Admission): void {
    const { principal } = admission
    this.admission = admission
    this.lastEpoch = -1
    this.budget.tenant = principal.tenant
    this.stopExpiry?.()
    this.stopExpiry = this.context.login.whenExpired(principal, () => this.end(ReasonCode.notAuthorized, "the login has expired"))
  }

  setOutboundAliases(maximum: number): void {
    this.outboundAliases = maximum === 0 ? undefined : new OutboundAliases(maximum)
  }

  /** What a PUBLISH with an alias is about; undefined where the alias is not valid. Only version 5 has aliases. */
  resolveAlias(alias: number, topic: string): string | undefined {
    this.inboundAliases ??= new InboundAliases(this.options.topicAliasMaximum)
    return this.inboundAliases.resolve(alias, topic)
  }

  followRate(): void {
    followRate(this)
  }
}

const expirySecondsMax = 0xffffffff

/** What is left of its life [MQTT-3.3.2-6]: never more than it was given, though the clock has since been set back. */
const secondsLeft = (message: Message, nowMs: number): number =>
  Math.min(Math.max(0, Math.ceil(message.remainingMs(Math.max(message.publishedAtMs, nowMs)) / 1000)), expirySecondsMax)
