/**
 * One AMQP 1.0 connection: frames in, to their sessions. `Opening` has it until it is open.
 *
 * Frames are taken in order. One that takes time (`hold`) keeps those behind it waiting, of all sessions, until it is answered.
 * An error ends as little as it can: the link, else the session, else the connection.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import type { Connection, ConnectionHandler } from "@effectmq/network/connections/Connection"
import type { ConnectionBudget } from "@effectmq/network/budgets/ConnectionBudget"
import { PacketTap } from "@effectmq/network/clients/PacketTap"
import type { AmqpConnectionDetails } from "@effectmq/schemas/admin/AmqpDetails"
import { AmqpError } from "../codec/ReplyCode.js"
import type { OpenedHost } from "../connections/ConnectionContext.js"
import { afterCancels } from "../cluster/afterCancels.js"
import { accessRefused } from "../connections/HostClient.js"
import { afterClose } from "../messages/DroppedMessages.js"
import { Intake, waitsFor } from "../connections/Intake.js"
import type { ServedConnection } from "../connections/ServedConnection.js"
import { channelOpened, connectionEnded, connectionOpened } from "../events/clientLifecycle.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import { Amqp10Error, asAmqp10Error } from "../codec/amqp10/Amqp10Error.js"
import { type Composite, composite, compositeOf } from "../codec/amqp10/Composite.js"
import { readDescriptor } from "../codec/amqp10/FieldCursor.js"
import * as Frames from "../codec/amqp10/Frames.js"
import { descriptorCodes } from "../codec/amqp10/generated/Composites.js"
import { DispositionFields, TransferFields } from "../codec/amqp10/Transfer.js"
import type { Value } from "../codec/amqp10/Value.js"
import { readValue } from "../codec/amqp10/ValueReader.js"
import { connectionDetails } from "./connectionDetails.js"
import { tooManyUnacknowledged, unacknowledgedMaxOf } from "../limits.js"
import { limits } from "../codec/amqp10/limits.js"
import { Opening, type OpeningPeer, type RelayedPeer } from "./Opening.js"
import { failTransactionOf, type OpenTransaction } from "./OpenTransaction.js"
import { packetFormat } from "./packetFormat.js"
import type { Amqp10Context, Link } from "./Peer.js"
import { Session, type SessionPeer } from "./Session.js"

const reader = new ByteReader()
const transfer = new TransferFields()
const disposition = new DispositionFields()

/** A frame before open; tokens in sasl-init may be long. */
const firstFrameMax = 16_384
/** How long the client's close is waited for. */
const closingMs = 2000
/** How often `tick` is called. */
const tickMs = 1000

const noMemory = () => new AmqpError("resourceError", "no memory is left for links, unfinished messages and transactions")
const connectionError = (condition: Amqp10Error["condition"], why: string) => new Amqp10Error(condition, why, "connection")
const shutdown = () => connectionError("amqp:connection:forced", "the broker is shutting down")

export class Amqp10Connection implements ConnectionHandler, Frames.FrameSink, SessionPeer, OpeningPeer {
  receivedAtMs = 0
  readonly sinceMs: number
  username: string | undefined = undefined
  clientId: string
  opened: OpenedHost | undefined = undefined
  frameMax = Frames.frameMin
  rightsEpoch = 0
  isAlarmed: boolean
  isClosed = false
  isForcedOut = false
  linkCount = 0
  streamLinkCount = 0
  unsettledCount = 0
  readonly unsettledMax: number
  readonly budget: ConnectionBudget
  readonly intake: Intake
  readonly transactionsById = new Map<string, OpenTransaction>()
  readonly stalled = new Set<Link>()
  private readonly sessionsByChannel = new Map<number, Session>()
  private readonly splitter = new Frames.FrameSplitter(this, firstFrameMax)
  private readonly opening = new Opening(this)
  private open: Composite<"open"> | undefined = undefined
  private tap: PacketTap | undefined = undefined
  private holds = 0
  private alarmBytes = 0
  /** The broker has sent close, and passes over all but the client's until then. 0: it has not. */
  private closesAtMs = 0
  private heartbeatMs = 0
  private heartbeatDueMs = 0
  private isFlushDue = false

  constructor(
    readonly output: Connection,
    readonly context: Amqp10Context,
    /** All that are open; this one is in it while it is. */
    private readonly all: Set<ServedConnection>,
    relayed?: RelayedPeer
  ) {
    all.add(this)
    this.sinceMs = context.nowMs()
    this.clientId = `amqp-${output.id}`
    this.unsettledMax = unacknowledgedMaxOf(context.options)
    this.budget = output.budget
    this.intake = new Intake(this, this.splitter, (error) => this.lostFraming(error))
    this.isAlarmed = context.blockedBy() !== undefined
    context.counters.connections++
    if (relayed === undefined) return
    this.opening.relayed(relayed)
    // What the client sent behind open must wait for the answer.
    if (this.holds > 0) this.intake.pause(waitsFor.answer)
    this.intake.charge(0)
  }

  get isFull(): boolean {
    if (this.unsettledCount < this.unsettledMax)
      return this.output.saturated || this.context.changes.holdsDeliveries(this) === true
    this.context.log("info", tooManyUnacknowledged, { address: this.output.remoteAddress })
    return true
  }

  get hasOpenConfirms(): boolean {
    return [...this.sessionsByChannel.values()].some(({ hasOpenConfirms }) => hasOpenConfirms)
  }

  get hasSentClose(): boolean {
    return this.closesAtMs > 0
  }

  onData(chunk: Buffer): void {
    this.intake.take(chunk)
  }

  frame(bytes: Buffer, start: number, end: number): void {
    const workBefore = work.units
    const { publishedBytes } = this.context.counters
    const session = this.sessionsByChannel.get(((bytes[start + 6] as number) << 8) | (bytes[start + 7] as number))
    this.tap?.received(bytes, start, end)
    try {
      this.take(session, bytes, start, end)
    } catch (thrown) {
      const error = asAmqp10Error(thrown)
      if (session === undefined) this.failConnection(error)
      else session.failSession(error)
    }
    if (this.isAlarmed) this.alarmBytes += this.context.counters.publishedBytes - publishedBytes
    if (this.alarmBytes > limits.alarmBytesMax && this.closesAtMs === 0) this.intake.pause(waitsFor.alarm)
    if (this.holds > 0) this.intake.pause(waitsFor.answer)
    this.intake.charge(work.units - workBefore + workUnits.frame + ((end - start) >> 8))
  }

  private take(session: Session | undefined, bytes: Buffer, start: number, end: number): void {
    if (Frames.isProtocolHeader(bytes, start)) return this.opening.header(bytes.subarray(start, end))
    const bodyStart = start + 4 * (bytes[start + 4] as number)
    const type = bytes[start + 5] as number
    if (bodyStart < start + Frames.frameHeadBytes || bodyStart > end || type > Frames.FrameType.sasl)
      throw new Frames.BrokenFrame(`a frame of type ${type} whose body begins at byte ${bodyStart - start} of ${end - start}`)
    if (bodyStart === end) return
    if (session !== undefined && type === Frames.FrameType.amqp) {
      const code = readDescriptor(reader.reset(bytes, bodyStart, end))
      if (code === descriptorCodes.transfer) {
        if (session.isEnded) failTransactionOf(this.transactionsById, transfer.read(reader).state)
        else session.onTransfer(transfer.read(reader), bytes, reader.position, end)
        return
      }
      if (code === descriptorCodes.disposition) return session.onDisposition(disposition.read(reader))
    }
    work.units += workUnits.method + ((end - start) >> 2)
    // A copy, since values are views of it and may be kept.
    const performative = compositeOf(readValue(reader.reset(Buffer.from(bytes.subarray(bodyStart, end)))))
    if (performative === undefined) throw new BytesError("the body of a frame is not a performative")
    if (this.closesAtMs > 0) {
      if (performative.kind === "close") this.output.close("closed-by-broker")
      else if (this.isForcedOut && performative.kind === "transfer" && performative.settled === true && !performative.more)
        this.context.dropped(afterClose, this.clientId)
    } else if (type === Frames.FrameType.sasl) this.opening.sasl(performative)
    else if (this.opened === undefined) this.opening.performative(performative)
    else this.performative(this.opened, bytes.readUInt16BE(start + 6), session, performative, end - start)
  }

  private performative(
    { host, rights }: OpenedHost,
    channel: number,
    session: Session | undefined,
    frame: Composite,
    sizeBytes: number
  ): void {
    if (frame.kind === "close") {
      // What the client had is gone before it hears of it, so that it may come back at once.
      const ending = [...this.sessionsByChannel.values()].flatMap((one) => one.remoteAutoDeleteQueues())
      this.end(false)
      afterCancels(this, ending, () => {
        this.send(0, composite("close", {}))
        this.closesAtMs = this.context.nowMs() + closingMs
        this.output.close("peer-closed", { waitsForPeer: true })
      })
    } else if (frame.kind === "begin") {
      if (channel > this.context.options.channelMax)
        throw connectionError("amqp:connection:framing-error", `channel ${channel} is above channel-max`)
      if (session !== undefined || frame.remoteChannel !== undefined)
        throw connectionError("amqp:illegal-state", `channel ${channel} is in use, or the broker began no session`)
      channelOpened(this, channel)
      this.sessionsByChannel.set(channel, new Session(this, { connection: this, host, rights }, channel, frame))
    } else if (session === undefined)
      throw connectionError("amqp:illegal-state", `${frame.kind} on channel ${channel}, which has no session`)
    else if (frame.kind === "end") {
      this.sessionsByChannel.delete(channel)
      if (session.isEnded) return
      const ending = session.remoteAutoDeleteQueues()
      session.end(false)
      afterCancels(this, ending, () => this.send(channel, composite("end", {})))
      this.resumeStalled()
    } else if (session.isEnded) return
    else if (frame.kind === "attach") session.onAttach(frame, sizeBytes)
    else if (frame.kind === "flow") session.onFlow(frame)
    else if (frame.kind === "detach") session.onDetach(frame)
    else throw connectionError("amqp:illegal-state", `unexpected ${frame.kind}`)
  }

  begin(opened: OpenedHost, open: Composite<"open">): void {
    const { context, output } = this
    const { frameMax, heartbeatSeconds } = context.options
    this.opened = opened
    this.open = open
    this.frameMax = Math.min(open.maxFrameSize, frameMax)
    this.splitter.frameMax = frameMax
    this.budget.tenant = opened.tenant ?? ""
    this.followAlarm()
    connectionOpened(this, "AMQP 1-0")
    output.established()
    output.setIdleTimeout(heartbeatSeconds * 1000)
    this.followPacketTrace()
    const heartbeatMs = (open.idleTimeOut ?? 0) / 2
    if (heartbeatMs >= 2 * tickMs) this.heartbeatMs = heartbeatMs - tickMs
    else if (heartbeatMs > 0) this.beatEvery(heartbeatMs)
  }

  private beatEvery(intervalMs: number): void {
    if (this.opened === undefined || this.hasSentClose) return
    this.output.write(Frames.emptyFrame)
    this.context.after(intervalMs, () => this.beatEvery(intervalMs))
  }

  tick(nowMs: number): void {
    if (this.closesAtMs > 0 && nowMs >= this.closesAtMs) this.output.close("closed-by-broker")
    if (this.heartbeatMs === 0 || this.opened === undefined || this.hasSentClose) return
    if (nowMs < this.heartbeatDueMs && this.heartbeatDueMs - nowMs <= this.heartbeatMs) return
    this.heartbeatDueMs = nowMs + this.heartbeatMs
    this.output.write(Frames.emptyFrame)
  }

  packetSizeAt(written: Buffer, at: number): number {
    return Frames.frameSizeAt(written, at)
  }

  onDrain(): void {
    this.resumeStalled()
    this.intake.resume(waitsFor.drain)
  }

  /** Whoever was served longest ago comes first: the first may fill the output again. */
  resumeStalled(): void {
    if (this.stalled.size === 0 || this.isFull) return
    const waiting = [...this.stalled].sort((left, right) => (left.servedAt ?? 0) - (right.servedAt ?? 0))
    this.stalled.clear()
    work.units += waiting.length
    for (const link of waiting) link.resume()
  }

  onIdle(): void {
    this.context.counters.missedHeartbeats++
    this.failConnection(connectionError("amqp:resource-limit-exceeded", "idle timeout expired"), true)
    this.output.close("idle-timeout")
  }

  transactionBytes(): number {
    return [...this.transactionsById.values()].reduce((sum, { work }) => sum + work.sizeBytes, 0)
  }

  onEvicted(): void {
    this.failConnection(asAmqp10Error(noMemory()))
  }

  onShutdown(): void {
    this.failConnection(shutdown())
  }

  closeForStop(): void {
    this.failConnection(shutdown(), false, !this.isAlarmed)
  }

  endByOperator(reason = "closed by an operator"): void {
    this.failConnection(connectionError("amqp:connection:forced", reason))
  }

  onClose(): void {
    if (this.isClosed) return
    this.opening.cancelLogin?.()
    this.end(true)
    this.leave()
  }

  handTo(take: (first: ReadonlyArray<Buffer>) => ConnectionHandler): void {
    this.leave()
    this.output.established()
    this.output.handTo(take(this.splitter.takeHeld()))
    this.intake.resume(waitsFor.answer)
  }

  hold(): void {
    this.holds++
  }

  release(): void {
    if (--this.holds === 0) this.intake.resume(waitsFor.answer)
  }

  takeMemory(bytes: number): void {
    if (!this.budget.memory.take(bytes)) throw noMemory()
  }

  refused(action: "configure" | "write" | "read", what: string): AmqpError {
    return accessRefused(this, action, what)
  }

  send(channel: number, performative: Value): void {
    if (this.closesAtMs > 0 || this.isClosed) return
    const frame = Frames.encodeFrame(Frames.FrameType.amqp, channel, performative)
    if (frame.length <= (this.open?.maxFrameSize ?? Frames.frameMin)) return this.output.write(frame)
    const error = connectionError("amqp:frame-size-too-small", `an answer of ${frame.length} bytes does not fit max-frame-size`)
    this.context.afterTick(() => this.failConnection(error))
  }

  flushSoon(): void {
    if (this.isFlushDue) return
    this.isFlushDue = true
    queueMicrotask(this.flushNow)
  }

  private readonly flushNow = (): void => {
    this.isFlushDue = false
    if (!this.isClosed) this.output.flush()
  }

  /** During an alarm publishers get no credit. Consumers, transactions and management go on. */
  followAlarm(): void {
    const wasAlarmed = this.isAlarmed
    this.isAlarmed = this.intake.blockedBy() !== undefined
    if (this.isAlarmed || !wasAlarmed) return
    this.alarmBytes = 0
    for (const session of this.sessionsByChannel.values()) for (const link of session.links) link.resume()
    this.budget.yield(() => this.intake.resume(waitsFor.alarm))
  }

  followPacketTrace(): void {
    const { clientId, context, opened, output } = this
    if (opened !== undefined)
      this.tap = PacketTap.follow(this.tap, context.packets, { clientId, connection: output }, packetFormat)
  }

  reviewRights(): void {
    this.rightsEpoch++
    if (this.opened?.holds() === false) {
      const why = `access to vhost '${this.opened.host.name}' refused for user '${this.username ?? ""}'`
      this.failConnection(connectionError("amqp:unauthorized-access", why))
    }
    for (const session of this.sessionsByChannel.values()) session.reviewRights()
  }

  details(): AmqpConnectionDetails {
    return connectionDetails(this, this.open, this.sessionsByChannel.values())
  }

  /** Many clients attach in order to ask whether something is there. */
  logError({ condition, message, scope, summary = message }: Amqp10Error): void {
    const isUsual = condition === "amqp:not-found" || condition === "amqp:connection:forced"
    const fields = { address: this.output.remoteAddress, user: this.username ?? "", condition, error: summary.slice(0, 1000) }
    this.context.log(isUsual ? "debug" : "info", `an AMQP 1.0 ${scope} has an error`, fields)
  }

  /** `failed`: what the client holds counts as a failed delivery. */
  failConnection(given: Amqp10Error, failed = false, keepsPublishing = false): void {
    if (this.closesAtMs > 0 || this.isClosed) return this.end(false)
    const error = connectionError(given.condition, given.message)
    this.isForcedOut = error.condition === "amqp:connection:forced"
    if (!this.isForcedOut) this.context.counters.protocolErrors++
    this.logError(error)
    if (!keepsPublishing) this.end(failed)
    for (const session of this.sessionsByChannel.values()) session.stopReceiving()
    this.opened?.host.release(this)
    const canTell = this.opening.prepareClose()
    if (canTell) this.send(0, composite("close", { error: error.value }))
    this.closesAtMs = this.context.nowMs() + closingMs
    if (!canTell) return this.output.close("protocol-error")
    this.output.flush()
    this.context.afterTick(() => this.intake.resume(waitsFor.alarm | waitsFor.drain))
  }

  /** Where the next frame begins is not known, so nothing more is read. */
  private lostFraming(error: unknown): void {
    this.failConnection(asAmqp10Error(error))
    this.output.close("protocol-error")
  }

  /** All sessions and exclusive queues are gone when this returns. */
  end(failed: boolean): void {
    for (const session of this.sessionsByChannel.values()) session.end(failed)
    this.sessionsByChannel.clear()
    connectionEnded(this)
    this.opened = undefined
  }

  private leave(): void {
    this.isClosed = true
    this.all.delete(this)
    this.context.counters.connections--
  }
}
