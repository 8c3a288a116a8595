/**
 * Gives each packet of a client to the file in `packets/` that is about it.
 */
import type { Message } from "@effectmq/messaging/messages/Message"
import { DeliveryTrace, traceParentOf, withoutTraceParent } from "@effectmq/messaging/pipeline/MessageTrace"
import type { CloseReason } from "@effectmq/network/connections/Connection"
import { yieldUntil } from "@effectmq/network/budgets/ConnectionBudget"
import type { ControlPacket, SubscribePacket } from "../../codec/Packets.js"
import type { ParsedPublish } from "../../codec/ParsedPublish.js"
import { encodePingresp } from "../../codec/Ping.js"
import { ReasonCode } from "../../codec/ReasonCode.js"
import { noteUnread } from "../noteUnread.js"
import { resumeParser } from "../resumeParser.js"
import { mayReceive, reviewRights } from "./ClientRights.js"
import { ConnectionMachine } from "./ConnectionMachine.js"
import { pauseFor } from "./pauseFor.js"
import { awaitsSubscriptionAnswer } from "./inSubscriptionOrder.js"
import { learnToSubscribe } from "./learnRights.js"
import { handleAuth } from "./packets/Auth.js"
import { handleConnect } from "./packets/Connect.js"
import { handleDisconnect } from "./packets/Disconnect.js"
import { handlePuback } from "./packets/Puback.js"
import { handlePubcomp } from "./packets/Pubcomp.js"
import { inboundUseBytes } from "../../sessions/core/UnreleasedCount.js"
import { handlePublish, type RemainingWork } from "./packets/Publish.js"
import { handlePubrec } from "./packets/Pubrec.js"
import { handlePubrel } from "./packets/Pubrel.js"
import { handleSubscribe } from "./packets/Subscribe.js"
import { handleUnsubscribe } from "./packets/Unsubscribe.js"
import type { SessionOutput } from "../../sessions/core/SessionPorts.js"

/** A change of subscriptions invalidates routes and searches retained messages. */
const unitsPerFilter = 64

/** Reading stops at this size of deferred requests. A subscriber gets more room, because its acknowledgements come behind them. */
const deferredBytesMax = { publisher: 64 * 1024, subscriber: 1024 * 1024, node: 64 * 1024 * 1024 }
const shutdownLookMs = 5

export class ClientConnection extends ConnectionMachine {
  /** Sampled deliveries in flight. */
  private tracesByPacketId: Map<number, DeliveryTrace> | undefined = undefined
  isMoving = false
  /** Also set while a publish waits for its tenant's rate. */
  private awaitsInterceptor = false

  /** Whether the client has an answer to every request that was handled. */
  get isAnswered(): boolean {
    if (this.state !== "connected" || this.hasYielded || this.awaitsInterceptor || this.exchangeBusy) return false
    return (this.owed?.owed ?? 0) + this.owedPubcomps === 0 && !awaitsSubscriptionAnswer(this)
  }

  get isBehindInterceptor(): boolean {
    const mayWait = this.context.pipeline?.mayWait === true || this.admission?.tenant.account.rate.unlimited === false
    return this.awaitsInterceptor || (this.hasYielded && mayWait)
  }

  fetchInput(done: () => void): void {
    this.connection.fetchInput(done)
  }

  handleWaitingInput(): void {
    this.connection.handleWaitingInput()
    if (this.parser.deferredBytes > 0) this.handleAllRead()
  }

  /** Handles the requests that the parser has deferred during a move, and all further ones. */
  undefer(): void {
    if (this.state !== "connected") return
    this.connection.resume(pauseFor.move)
    if (this.parser.undefer()) this.parseHeld()
  }

  /** For a connection that is about to end, and so gets no further turn. */
  private handleAllRead(): void {
    const { hasYielded, parser } = this
    if (this.state !== "connected" || this.admission?.tenant.isClosed() === true) return
    this.hasYielded = true
    this.undefer()
    this.context.receivedAtMs = this.context.nowMs()
    this.isPipelineIdle = false
    while (parser.stopped && !parser.closed && !this.awaitsInterceptor) resumeParser(this)
    this.hasYielded = hasYielded
  }

  override holdBack(): void {
    super.holdBack()
    const { deferredBytes } = this.parser
    if (deferredBytes === 0) return
    const { node, publisher, subscriber } = deferredBytesMax
    const ownMax = this.session?.subscriptionCount === 0 ? publisher : subscriber
    if (deferredBytes > ownMax || this.context.packetLimits.deferredBytes > node) this.connection.pause(pauseFor.move)
  }

  /** A persistent session keeps its small messages in flight and its QoS 2 identifiers without a client, so they do not count. */
  evictableBytes(): number {
    if (this.session === undefined) return 0
    const { feed, inflight, queue } = this.session.outbound
    const inflightBytes = this.session.durable ? inflight?.unloadableBytes : inflight?.bytes
    const inboundBytes = this.session.durable ? 0 : inboundUseBytes * this.session.inboundCount
    return (queue?.sizeBytes ?? 0) + (feed?.queuedBytes ?? 0) + (inflightBytes ?? 0) + inboundBytes
  }

  evictionName(): string {
    return `MQTT client ${JSON.stringify(this.clientId)}`
  }

  override onEvicted(): void {
    if (this.evictableBytes() === 0 && !this.connection.saturated) super.onEvicted()
    else this.end(ReasonCode.quotaExceeded, "the server is short of memory, and too many messages wait for this client")
  }

  override onClose(reason: CloseReason): void {
    if (this.parser.deferredBytes > 0) this.handleAllRead()
    if (this.parser.deferredBytes > 0) noteUnread(this.context, this.clientId, this.parser.takeUnread())
    super.onClose(reason)
  }

  /** The packets that have been read are handled first. */
  override onShutdown(): void {
    const isBusy = this.hasYielded || this.awaitsInterceptor
    if (isBusy && this.state === "connected" && this.admission?.tenant.isClosed() !== true) {
      this.connection.pause(pauseFor.shutdown)
      this.context.after(shutdownLookMs, () => this.onShutdown())
      return
    }
    this.handleAllRead()
    super.onShutdown()
  }

  onPublish(publish: ParsedPublish): void {
    if (!this.isConnected()) return
    const rest = handlePublish(this, publish)
    if (rest === undefined) this.chunkMessages++
    else this.awaitInterceptor(rest)
  }

  private awaitInterceptor(rest: Promise<RemainingWork>): void {
    this.awaitsInterceptor = true
    this.parser.stop()
    yieldUntil(this.budget, rest, (finish) => {
      this.awaitsInterceptor = false
      if (!this.isConnected()) return
      this.context.receivedAtMs = this.context.nowMs()
      const further = finish()
      if (further !== undefined) return this.awaitInterceptor(further)
      this.chunkMessages++
      this.parseHeld()
    })
  }

  protected override parseHeld(): void {
    if (!this.awaitsInterceptor) super.parseHeld()
  }

  onPuback(packetId: number, reasonCode: number): void {
    if (this.tracesByPacketId !== undefined) this.traceSettled(packetId, reasonCode)
    if (this.isConnected()) handlePuback(this, packetId)
  }

  onPubrec(packetId: number, reasonCode: number): void {
    if (this.tracesByPacketId !== undefined && reasonCode >= 0x80) this.traceSettled(packetId, reasonCode)
    if (this.isConnected()) handlePubrec(this, packetId, reasonCode)
  }

  onPubrel(packetId: number, _reasonCode: number): void {
    if (this.isConnected()) handlePubrel(this, packetId)
  }

  onPubcomp(packetId: number, reasonCode: number): void {
    if (this.tracesByPacketId !== undefined) this.traceSettled(packetId, reasonCode)
    if (this.isConnected()) handlePubcomp(this, packetId)
  }

  /** [MQTT-3.12.4-1] */
  onPingreq(): void {
    if (!this.isConnected()) return
    this.context.counters.pings++
    encodePingresp(this.connection)
  }

  onPacket(packet: ControlPacket): void {
    if (packet.type === "connect") {
      handleConnect(this, packet)
    } else if (packet.type === "auth") {
      handleAuth(this, packet)
    } else if (packet.type === "disconnect") {
      handleDisconnect(this, packet)
    } else if (this.isConnected()) {
      this.charge(unitsPerFilter * (packet.type === "subscribe" ? packet.entries : packet.filters).length)
      if (packet.type === "subscribe") this.subscribe(packet)
      else handleUnsubscribe(this, packet)
    }
  }

  private subscribe(packet: SubscribePacket): void {
    const learning = learnToSubscribe(this, packet)
    if (learning === undefined) handleSubscribe(this, packet)
    else this.awaitInterceptor(learning.then(() => () => void handleSubscribe(this, packet)))
  }

  /** Clients are disconnected in steps after an outage and when their shard group has left. No packet is served meanwhile. */
  protected override isConnected(): boolean {
    const { admission, session } = this
    if (this.state === "connected" && admission !== undefined) {
      if (session !== undefined) admission.tenant.registry.wills.outages.catchUp(session)
      if (admission.tenant.isClosed()) this.onShutdown()
    }
    return super.isConnected()
  }

  /** A client that waits for such a step gets no message either. */
  override get saturated(): boolean {
    const { admission, session } = this
    if (this.connection.saturated) return true
    if (admission === undefined || session === undefined) return false
    return admission.tenant.isClosed() || admission.tenant.registry.wills.outages.mustDisconnect(session)
  }

  mayReceive(topic: string): boolean {
    return mayReceive(this, topic)
  }

  reviewRights(): Iterable<void> {
    return reviewRights(this)
  }

  /** A message that is too large for the client only by its `traceparent` goes without: tracing must not lose it. */
  protected publishTraced(...[message, qos, packetId, ...rest]: Parameters<SessionOutput["publish"]>): boolean {
    const send = (one: Message | undefined) => one !== undefined && this.publish(one, qos, packetId, ...rest, true)
    const isSent = send(message) || send(withoutTraceParent(message))
    if (isSent) this.traceDelivery(message, packetId)
    return isSent
  }

  private traceDelivery(message: Message, packetId: number): void {
    const spans = this.context.pipeline?.spans
    if (spans === undefined) return
    const tenant = this.admission?.principal.tenant ?? ""
    const to = { tenant, protocol: "mqtt", destination: message.topic, clientId: this.clientId } as const
    const trace = DeliveryTrace.start(spans, traceParentOf(message), to)
    if (trace === undefined || packetId === 0) return
    this.tracesByPacketId ??= new Map()
    this.tracesByPacketId.set(packetId, trace)
  }

  private traceSettled(packetId: number, reasonCode: number): void {
    this.tracesByPacketId?.get(packetId)?.settled(reasonCode < 0x80 ? "ack" : "nack")
    this.tracesByPacketId?.delete(packetId)
    if (this.tracesByPacketId?.size === 0) this.tracesByPacketId = undefined
  }
}
