/**
 * Gives each received frame of a connection to its channel or to the handshake, and refuses frames that do not fit their state.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import type { PacketTap } from "@effectmq/network/clients/PacketTap"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import type { Method, MethodName } from "../codec/Methods.js"
import { AmqpError } from "../codec/ReplyCode.js"
import type { OpenedHost } from "../connections/ConnectionContext.js"
import { type Intake, waitsFor } from "../connections/Intake.js"
import { afterClose } from "../messages/DroppedMessages.js"
import type { Channel } from "./Channel.js"
import type { ChannelConnection } from "./ChannelConnection.js"
import { frameHeadBytes, type FrameSink, FrameType } from "./codec/Frames.js"
import { readMethod } from "./codec/MethodCodec.js"
import { isPublish } from "./codec/PublishReader.js"
import { handleMethod } from "./handleMethod.js"
import { traceFrames } from "./packetTrace.js"

const reader = new ByteReader()

const settlements = new Set<MethodName>(["basic.ack", "basic.nack", "basic.reject", "basic.recover", "basic.recover-async"])

export interface DispatchedConnection
  extends Pick<ChannelConnection<Channel>, "clientId" | "context" | "opened" | "output" | "removeChannel" | "send"> {
  readonly frameMax: number
  readonly tap: PacketTap | undefined
  readonly intake: Pick<Intake, "charge" | "pause">
  readonly handshake: { method(method: Method): void }
  readonly isClosing: boolean
  readonly unconfirmedIds: ReadonlySet<number> | undefined
  readonly holds: number
  readonly alarm: string | undefined
  /** Is asked before each method while the connection may still move. If it returns true, it has paused the intake, and the frame comes again. */
  readonly putsBack: ((channel: Channel, bytes: Buffer, start: number, end: number) => boolean) | undefined
  channelOf(channelId: number): Channel | undefined
  openChannel(channelId: number, opened: OpenedHost): void
  block(reason: string): void
  failed(channel: Channel | undefined, error: unknown, culprit: MethodName | undefined): void
}

export class FrameDispatcher implements FrameSink {
  constructor(private readonly connection: DispatchedConnection) {}

  frame(type: number, channelId: number, bytes: Buffer, start: number, end: number): number {
    const { connection } = this
    const workBefore = work.units
    let next = end + 1
    const channel = connection.channelOf(channelId)
    try {
      if (type !== FrameType.heartbeat && (type < FrameType.method || type > FrameType.body))
        throw new AmqpError("frameError", `a frame of the unknown type ${type}`)
      if (channel !== undefined && !channel.isClosing) {
        if (type === FrameType.method) {
          if (connection.putsBack?.(channel, bytes, start, end) === true) {
            connection.intake.charge(0)
            return start - frameHeadBytes
          }
          if (!isPublish(bytes, start) || channel.publishing.isOpen) this.method(channel, bytes, start, end)
          else if (connection.alarm === undefined) next = channel.publishing.begin(bytes, start, end, connection.frameMax)
          else {
            channel.publishing.beginApart(bytes, start, end)
            connection.block(connection.alarm)
          }
        } else if (type === FrameType.header) channel.publishing.header(bytes, start, end)
        else if (type === FrameType.body) channel.publishing.body(bytes, start, end)
        else throw new AmqpError("unexpectedFrame", `a frame of type ${type} on channel ${channelId}`)
      } else this.otherFrame(type, channelId, channel, bytes, start, end)
    } catch (error) {
      connection.failed(channel, error, isPublish(bytes, start) ? "basic.publish" : undefined)
    }
    if (connection.tap !== undefined) traceFrames(connection.tap, bytes, start, next)
    if (connection.holds > 0) connection.intake.pause(waitsFor.answer)
    connection.intake.charge(work.units - workBefore + workUnits.frame + ((next - start) >> 8))
    return next
  }

  private method(channel: Channel, bytes: Buffer, start: number, end: number): void {
    const { connection } = this
    if (channel.publishing.isOpen)
      throw new AmqpError("unexpectedFrame", "expected content header for class 60, got a method frame instead")
    work.units += workUnits.method + ((end - start) >> 3)
    // A method that may have to wait for rights must not refer to the received chunk.
    const own =
      channel.rights.learn === undefined ? reader.reset(bytes, start, end) : reader.reset(Buffer.from(bytes.subarray(start, end)))
    const method = readMethod(own)
    if (!connection.isClosing || settlements.has(method.name)) handleMethod(connection, channel, method)
  }

  /** Of channel 0, of a channel that is closing, or of none. */
  private otherFrame(
    type: number,
    channelId: number,
    channel: Channel | undefined,
    bytes: Buffer,
    start: number,
    end: number
  ): void {
    const { connection } = this
    work.units += workUnits.method + ((end - start) >> 3)
    if (type === FrameType.heartbeat) {
      if (channelId !== 0) throw new AmqpError("unexpectedFrame", `a heartbeat on channel ${channelId}`)
      return
    }
    if (channelId === 0) {
      if (type !== FrameType.method) throw new AmqpError("unexpectedFrame", `a frame of type ${type} on channel 0`)
      const method = readMethod(reader.reset(bytes, start, end))
      if (method.name === "connection.close-ok") connection.output.close("closed-by-broker")
      else if (!connection.isClosing || method.name === "connection.close") connection.handshake.method(method)
      return
    }
    if (type === FrameType.header && connection.unconfirmedIds?.has(channelId))
      connection.context.dropped(afterClose, connection.clientId)
    if (connection.isClosing) return
    if (channel !== undefined) {
      if (type === FrameType.method) this.whileClosing(channel, readMethod(reader.reset(bytes, start, end)))
      return
    }
    if (type !== FrameType.method) throw new AmqpError("channelError", "expected 'channel.open'")
    const method = readMethod(reader.reset(bytes, start, end))
    // A close that crossed ours was answered already.
    if (method.name === "channel.close-ok") return
    if (method.name !== "channel.open" || connection.opened === undefined)
      throw new AmqpError("channelError", "expected 'channel.open'", method.name)
    connection.openChannel(channelId, connection.opened)
  }

  /** After a channel's error nothing counts but the end of it; the number is free then. */
  private whileClosing(channel: Channel, method: Method): void {
    const { connection } = this
    if (method.name === "channel.close") connection.send(channel.id, "channel.close-ok", {})
    else if (method.name === "channel.close-ok") connection.removeChannel(channel)
  }
}
