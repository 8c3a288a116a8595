/**
 * The state and the lifecycle of one AMQP 0.9.1 connection, and its output. `FrameDispatcher` takes its input, `Handshake` opens it, and
 * `methods/` has the handlers of its channels.
 *
 * Frames are taken in order. A method that takes time (`hold`) keeps those behind it waiting, of all channels, until it is answered.
 * A soft error closes its channel, a hard one the connection [AMQP 4.10.1].
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import type { CloseReason, Connection, ConnectionHandler } from "@effectmq/network/connections/Connection"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { writeContent } from "./codec/ContentWriter.js"
import type { DeliverWriter } from "./codec/DeliverWriter.js"
import { type FieldTable, emptyTable } from "../codec/FieldTable.js"
import { beginFrame, endFrame, FrameSplitter, BrokenFrame, FrameType, heartbeatFrame } from "./codec/Frames.js"
import type { PacketTap } from "@effectmq/network/clients/PacketTap"
import { UnknownMethod, writeMethod } from "./codec/MethodCodec.js"
import type { FieldsOf, MethodName } from "../codec/Methods.js"
import { AmqpError, idsOf } from "../codec/ReplyCode.js"
import { afterCancels, remoteAutoDeleteQueuesOf } from "../cluster/afterCancels.js"
import { Channel } from "./Channel.js"
import type { ConnectionContext, OpenedHost, RelayedClient } from "../connections/ConnectionContext.js"
import { Handshake } from "./Handshake.js"
import { type DispatchedConnection, FrameDispatcher } from "./FrameDispatcher.js"
import type { PublishTarget } from "./ChannelConnection.js"
import type { ConnectionBudget } from "@effectmq/network/budgets/ConnectionBudget"
import { Intake, waitsFor } from "../connections/Intake.js"
import { followPacketTrace } from "./packetTrace.js"
import { writeAck } from "./writeAck.js"
import { as091 } from "../messages/Formats.js"
import { accessRefused } from "../connections/HostClient.js"
import { connectionDetails } from "./connectionDetails.js"
import { channelClosed, channelOpened, connectionEnded } from "../events/clientLifecycle.js"
import type { MovedConnection } from "./moves/MovedConnection.js"
import type { ServedConnection } from "../connections/ServedConnection.js"
import type { AmqpConnectionDetails } from "@effectmq/schemas/admin/AmqpDetails"

const writer = new ByteWriter({ sizeBytes: 4096 })

/** A frame before the client has agreed to a size; tokens in start-ok may be long. */
const firstFrameMax = 16_384

const shutdown = () => new AmqpError("connectionForced", "broker forced connection closure with reason 'shutdown'")
const noMemory = () => new AmqpError("resourceError", "no memory is left for unfinished messages and transactions")

export class AmqpConnection implements ConnectionHandler, DispatchedConnection {
  /** When the newest chunk came, wall-clock ms. Without an initial number V8 stores a reference, which the chunk's messages share. */
  receivedAtMs: number
  sinceMs: number
  formerId: string | undefined = undefined
  putsBack: DispatchedConnection["putsBack"] = undefined
  username: string | undefined = undefined
  /** Its name, as the client gave it. */
  clientId = ""
  clientProperties: FieldTable = emptyTable
  clientCapabilities: FieldTable = emptyTable
  channelMax = 0
  frameMax: number
  opened: OpenedHost | undefined = undefined
  /** Grows when what the client may do may have changed. */
  rightsEpoch = 0
  lastTarget: PublishTarget | undefined = undefined
  isClosed = false
  isForcedOut = false
  consumerCount = 0
  streamConsumerCount = 0
  readonly budget: ConnectionBudget
  readonly intake: Intake
  /** While the client is traced. */
  tap: PacketTap | undefined = undefined
  /** The broker has sent connection.close. Only the channels that `closeForStop` has left open take further frames. */
  isClosing = false
  /** The channels that had neither confirms nor a transaction when the broker forced the connection to close. */
  unconfirmedIds: ReadonlySet<number> | undefined
  /** The methods that keep later frames waiting. */
  holds = 0
  /** Why publishers have to wait. */
  alarm: string | undefined
  private isBlocked = false
  private heartbeatMs = 0
  heartbeatDueMs = 0
  private readonly channelsById = new Map<number, Channel>()
  private recent: Channel | undefined = undefined
  private isFlushDue = false
  private readonly splitter: FrameSplitter
  readonly handshake: Handshake

  constructor(
    readonly output: Connection,
    readonly context: ConnectionContext,
    /** All that are open; this one is in it while it is. */
    private readonly all: Set<AmqpConnection> | Set<ServedConnection>,
    /** Another node has let it in, and relays it. For `moved`, the caller calls `arrive`. */
    origin?: RelayedClient | "moved"
  ) {
    all.add(this)
    this.sinceMs = this.receivedAtMs = context.nowMs()
    this.frameMax = firstFrameMax
    this.splitter = new FrameSplitter(new FrameDispatcher(this), firstFrameMax)
    this.budget = output.budget
    this.intake = new Intake(this, this.splitter, (error) => this.failed(undefined, error, undefined))
    this.alarm = context.blockedBy()
    this.handshake = new Handshake(this)
    context.counters.connections++
    if (origin === undefined) this.handshake.begin()
    else if (origin !== "moved") this.handshake.relayed(origin)
  }

  get channels(): Iterable<Channel> {
    return this.channelsById.values()
  }

  get channelCount(): number {
    return this.channelsById.size
  }

  get hasOpenConfirms(): boolean {
    return [...this.channels].some(({ confirms, isClosing }) => !isClosing && confirms?.hasOpen === true)
  }

  onData(chunk: Buffer): void {
    this.intake.take(chunk)
  }

  onDrain(): void {
    this.resumeStalled()
    this.intake.resume(waitsFor.drain)
  }

  /** Resumes the channels that have waited longest first, because one channel may fill the output again. */
  resumeStalled(): void {
    const waiting = [...this.channelsById.values()].filter(({ stalled }) => stalled.size > 0)
    for (const channel of waiting.sort((left, right) => left.servedAt - right.servedAt)) channel.resumeConsumers()
  }

  transactionBytes(): number {
    return [...this.channelsById.values()].reduce((sum, { transaction }) => sum + (transaction?.sizeBytes ?? 0), 0)
  }

  onEvicted(): void {
    this.fail(undefined, noMemory(), undefined)
  }

  /** Draws on the node's memory budget. @throws AmqpError */
  takeMemory(bytes: number): void {
    if (!this.budget.memory.take(bytes)) throw noMemory()
  }

  onIdle(): void {
    this.context.counters.missedHeartbeats++
    this.output.close("idle-timeout")
  }

  onClose(reason: CloseReason): void {
    if (this.isClosed) return
    this.handshake.cancelLogin?.()
    this.end(!this.isClosing)
    this.isClosed = true
    this.all.delete(this)
    this.context.counters.connections--
    if (reason !== "peer-closed")
      this.context.log("debug", "AMQP connection closed", { reason, address: this.output.remoteAddress })
  }

  onShutdown(): void {
    this.failConnection(shutdown(), undefined)
  }

  closeForStop(): void {
    this.failConnection(shutdown(), undefined, this.alarm === undefined)
  }

  /** No room for more deliveries: the client reads too slowly. */
  isFull(): boolean {
    return this.output.saturated || this.isClosing || this.context.changes.holdsDeliveries(this)
  }

  /** A capability that the client says it has. */
  can(capability: string): boolean {
    return this.clientCapabilities.get(capability)?.value === true
  }

  /** Another handler has the connection from now on, and what the client sent that is not handled. */
  handTo(take: (first: ReadonlyArray<Buffer>) => ConnectionHandler): void {
    this.isClosed = true
    this.all.delete(this)
    this.context.counters.connections--
    this.output.established()
    this.output.setIdleTimeout(0)
    this.output.handTo(take(this.splitter.takeHeld()))
    this.intake.resume(waitsFor.answer)
  }

  /** Ends the login and the channels without events, because another process continues them. Returns the unhandled input. */
  leave(): Buffer {
    this.context.counters.channels -= this.channelsById.size
    this.channelsById.clear()
    this.opened?.left()
    this.opened = undefined
    return Buffer.concat(this.splitter.takeHeld())
  }

  /** Continues a connection that has left another process. Its rights may have changed since `opened` was reserved. */
  arrive(moved: MovedConnection, opened: OpenedHost): void {
    this.handshake.moved(moved, opened)
    this.formerId = moved.id
    this.username = moved.username
    this.sinceMs = moved.sinceMs
    this.heartbeatDueMs = moved.heartbeatDueMs
    try {
      for (const { hasConfirms, id, ...settings } of moved.channels) {
        opened.usage?.addChannel()
        this.context.counters.channels++
        const channel = Object.assign(new Channel(this, id, opened.host, opened.rights), settings)
        this.channelsById.set(id, channel)
        if (hasConfirms) channel.enableConfirms()
      }
    } catch (error) {
      this.failed(undefined, error, undefined)
    }
    this.reviewRights()
  }

  /** Frames wait from now on, until `release` was called as often. */
  hold(): void {
    this.holds++
  }

  release(): void {
    if (--this.holds === 0) this.intake.resume(waitsFor.answer)
  }

  send<Name extends MethodName>(channelId: number, name: Name, fields: FieldsOf<Name>): void {
    if (this.isClosing && channelId !== 0) return
    writer.reset(65_536)
    const at = beginFrame(writer, FrameType.method, channelId)
    writeMethod(writer, name, fields)
    endFrame(writer, at)
    this.output.write(writer.view())
  }

  sendAck(channelId: number, deliveryTag: number, multiple: boolean): void {
    this.context.counters.confirmed++
    writeAck(this.output, channelId, deliveryTag, multiple)
  }

  deliver(deliver: DeliverWriter, message: AmqpMessage, channelId: number, tag: number, redelivered: boolean): void {
    this.context.counters.delivered++
    this.opened?.account?.sent(1, message.bodySize)
    deliver.write(this.output, message.exchange, message.routingKey, tag, redelivered)
    writeContent(this.output, as091(message), channelId, this.frameMax)
    this.flushSoon()
  }

  /**
   * What a queue gives out in its turn leaves right behind that turn. Who waits for its acknowledgements would else lose a turn of the event
   * loop each time, which is long while others publish.
   */
  private flushSoon(): void {
    if (this.isFlushDue) return
    this.isFlushDue = true
    queueMicrotask(this.flushNow)
  }

  private readonly flushNow = (): void => {
    this.isFlushDue = false
    if (!this.isClosed) this.output.flush()
  }

  sendContent(channelId: number, message: AmqpMessage): void {
    if (!this.isClosing) writeContent(this.output, as091(message), channelId, this.frameMax)
  }

  /** The confirms of a channel are told at the end of this turn. */
  atEndOfTick(channel: Channel): void {
    this.context.afterTick(() => {
      if (this.isClosed || this.isClosing || channel.isClosing) return
      channel.confirms?.flush()
      this.output.flush()
    })
  }

  /** The client and this broker have agreed. */
  tuned(channelMax: number, frameMax: number, heartbeatSeconds: number): void {
    this.channelMax = channelMax
    this.frameMax = frameMax
    this.splitter.frameMax = frameMax
    // Two beats may be missed; any frame counts as one.
    this.output.setIdleTimeout(heartbeatSeconds * 2000)
    this.heartbeatMs = heartbeatSeconds * 500
    this.heartbeatDueMs = this.context.nowMs() + this.heartbeatMs
  }

  /** Called every second. */
  tick(nowMs: number): void {
    if (this.heartbeatMs > 0 && (nowMs >= this.heartbeatDueMs || this.heartbeatDueMs - nowMs > this.heartbeatMs)) {
      this.heartbeatDueMs = nowMs + this.heartbeatMs
      this.output.write(heartbeatFrame)
    }
  }

  /** While memory or disk are short a connection goes on until it publishes. So consumers can still acknowledge. */
  followAlarm(): void {
    this.alarm = this.intake.blockedBy()
    if (this.alarm !== undefined || !this.isBlocked) return
    this.isBlocked = false
    if (this.can("connection.blocked") && !this.isClosing) this.send(0, "connection.unblocked", {})
    this.budget.yield(() => this.isBlocked || this.intake.resume(waitsFor.alarm))
  }

  /** The client has published during an alarm. */
  block(reason: string): void {
    this.isBlocked = true
    this.intake.pause(waitsFor.alarm)
    if (this.can("connection.blocked")) this.send(0, "connection.blocked", { reason })
  }

  /** The client's rights may be others now. */
  reviewRights(): void {
    this.rightsEpoch++
    if (this.opened?.holds() === false) {
      this.failConnection(
        new AmqpError("notAllowed", `access to vhost '${this.opened.host.name}' refused for user '${this.username ?? ""}'`),
        undefined
      )
    }
    for (const channel of this.channelsById.values()) {
      for (const { queue } of channel.consumersByTag.values()) {
        const refusal = channel.refusalToConsume(queue)
        // That ends all consumers of the channel.
        if (refusal !== undefined) this.fail(channel, refusal, "basic.consume")
      }
    }
  }

  /** Somebody who looks after the broker wants it; the client may come back. */
  endByOperator(reason = "closed by an operator"): void {
    this.failConnection(new AmqpError("connectionForced", reason), undefined)
  }

  refused(action: "configure" | "write" | "read", what: string): AmqpError {
    return accessRefused(this, action, what)
  }

  details(): AmqpConnectionDetails {
    return { ...connectionDetails(this), heartbeatSeconds: this.heartbeatMs / 500, isBlocked: this.isBlocked }
  }

  followPacketTrace(): void {
    followPacketTrace(this)
  }

  /** Tells what went wrong, on the channel or for all. */
  fail(channel: Channel | undefined, error: AmqpError, culprit: MethodName | undefined): void {
    this.context.counters.protocolErrors++
    if (error.hard || channel === undefined) {
      this.failConnection(error, error.culprit ?? culprit)
      return
    }
    channel.isClosing = true
    channel.end(false)
    // Many clients ask in this way whether something is there.
    this.logError(error, error.codeName === "notFound" ? "debug" : "info", "AMQP channel closed with an error")
    const { classId, methodId } = idsOf(error.culprit ?? culprit)
    channel.send("channel.close", { replyCode: error.code, replyText: error.message, classId, methodId })
  }

  channelOf(channelId: number): Channel | undefined {
    if (this.recent?.id !== channelId) this.recent = this.channelsById.get(channelId)
    return this.recent
  }

  /** @throws AmqpError */
  openChannel(channelId: number, { host, rights }: OpenedHost): void {
    if (this.channelMax !== 0 && channelId > this.channelMax) {
      const explanation = `number of channels opened has reached the negotiated channel_max (${this.channelMax})`
      throw new AmqpError("notAllowed", explanation, "channel.open")
    }
    channelOpened(this, channelId)
    this.channelsById.set(channelId, new Channel(this, channelId, host, rights))
    this.send(channelId, "channel.open-ok", { channelId: Buffer.alloc(0) })
  }

  removeChannel(channel: Channel): void {
    this.channelsById.delete(channel.id)
    this.recent = undefined
    channelClosed(this, channel.id)
  }

  /** All channels and exclusive queues are gone when this returns. */
  end(failed: boolean): void {
    for (const channel of this.channelsById.values()) {
      if (!channel.isClosing) channel.end(failed)
      channelClosed(this, channel.id)
    }
    this.channelsById.clear()
    this.recent = undefined
    connectionEnded(this)
    this.opened = undefined
  }

  /** Answers connection.close. What the client had is gone before it hears of it, so that it may come back at once. */
  closeOnRequest(): void {
    const ending = remoteAutoDeleteQueuesOf(this.channelsById.values())
    this.end(false)
    afterCancels(this, ending, () => {
      this.send(0, "connection.close-ok", {})
      // RabbitMQ's Go client reports an error if it reads the end of the socket before it has handled close-ok.
      this.output.close("peer-closed", { waitsForPeer: true })
    })
  }

  private failConnection(error: AmqpError, culprit: MethodName | undefined, keepsPublishing = false): void {
    if (this.isClosing || this.isClosed) return this.end(false)
    this.isForcedOut = error.codeName === "connectionForced"
    const unconfirmed = [...this.channels].filter(({ confirms, transaction }) => (confirms ?? transaction) === undefined)
    if (this.isForcedOut) this.unconfirmedIds = new Set(unconfirmed.map(({ id }) => id))
    if (!keepsPublishing) this.end(false)
    for (const channel of this.channels) channel.stopReceiving()
    this.opened?.host.release(this)
    this.isClosing = true
    const { classId, methodId } = idsOf(culprit)
    this.send(0, "connection.close", { replyCode: error.code, replyText: error.message, classId, methodId })
    this.logError(error, this.isForcedOut ? "debug" : "info", "AMQP connection closed with an error")
    this.output.flush()
    // Who does not answer with close-ok is not waited for.
    this.output.setIdleTimeout(2000)
    this.intake.resume(waitsFor.alarm | waitsFor.drain)
  }

  private logError(error: AmqpError, level: "debug" | "info", what: string): void {
    const { message, summary = message } = error
    this.context.log(level, what, { address: this.output.remoteAddress, user: this.username ?? "", error: summary })
  }

  /** @throws what is a bug */
  failed(channel: Channel | undefined, error: unknown, culprit: MethodName | undefined): void {
    if (error instanceof AmqpError) this.fail(channel, error, error.culprit ?? culprit)
    else if (error instanceof UnknownMethod) this.fail(undefined, new AmqpError("commandInvalid", error.message), undefined)
    else if (error instanceof BrokenFrame) this.fail(undefined, new AmqpError("frameError", error.message), undefined)
    else if (error instanceof BytesError) this.fail(undefined, new AmqpError("syntaxError", error.message), culprit)
    else throw error
  }
}
