/**
 * What the parts of a channel need of their connection and their channel. `AmqpConnection` and `Channel` pass themselves in.
 */
import type { Connection } from "@effectmq/network/connections/Connection"
import type { ConnectionBudget } from "@effectmq/network/budgets/ConnectionBudget"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { DeliverWriter } from "./codec/DeliverWriter.js"
import type { FieldsOf, MethodName } from "../codec/Methods.js"
import type { PublishHead } from "./codec/PublishReader.js"
import type { AmqpError } from "../codec/ReplyCode.js"
import type { ConnectionContext, OpenedHost, ReplyTaker } from "../connections/ConnectionContext.js"
import type { NameRights } from "../access/NameRights.js"
import type { Exchange } from "../exchanges/Exchange.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import type { Intake } from "../connections/Intake.js"

/** What a channel may publish to, remembered while the publisher says the same and nothing changes. */
export class PublishTarget {
  constructor(
    readonly head: PublishHead,
    readonly exchange: Exchange,
    readonly epoch: number,
    readonly rightsEpoch: number,
    readonly limitsKeys = false
  ) {}
}

/** As far as a publish or a transaction needs it. */
export interface PublishingConnection {
  readonly context: ConnectionContext
  readonly opened: OpenedHost | undefined
  readonly username: string | undefined
  readonly clientId: string
  readonly receivedAtMs: number
  readonly rightsEpoch: number
  readonly budget: ConnectionBudget
  readonly intake: Pick<
    Intake,
    "admitPublish" | "waitBeforeFirstPublish" | "awaitInterceptor" | "later" | "pause" | "isPipelineIdle"
  > & { readonly isStopping?: boolean }
  lastTarget: PublishTarget | undefined
  refused(action: "configure" | "write" | "read", what: string): AmqpError
  takeMemory(bytes: number): void
  sendContent(channelId: number, message: AmqpMessage): void
}

export interface ChannelConnection<Channel> extends PublishingConnection {
  readonly output: Connection
  readonly isClosed: boolean
  consumerCount: number
  streamConsumerCount: number
  isFull(): boolean
  can(capability: string): boolean
  hold(): void
  release(): void
  send<Name extends MethodName>(channelId: number, name: Name, fields: FieldsOf<Name>): void
  sendAck(channelId: number, deliveryTag: number, multiple: boolean): void
  deliver(deliver: DeliverWriter, message: AmqpMessage, channelId: number, tag: number, redelivered: boolean): void
  atEndOfTick(channel: Channel): void
  fail(channel: Channel | undefined, error: AmqpError, culprit: MethodName | undefined): void
  removeChannel(channel: Channel): void
}

export interface RoutingChannel {
  readonly id: number
  readonly connection: PublishingConnection
  readonly host: VirtualHost
  readonly rights: NameRights
  readonly isClosing: boolean
  send<Name extends MethodName>(name: Name, fields: FieldsOf<Name>): void
  replyTaker(name: string): ReplyTaker | undefined
}
