/**
 * The AMQP connections of a client, and the meaning of amqplib's errors.
 *
 * Publishers share one connection. Each consumer has its own, because the broker stops reading from a publisher's connection during an
 * alarm, and acknowledgements must still pass.
 */
import type { Socket } from "node:net"
import amqplib, { type Channel, type ChannelModel, type ConfirmChannel } from "amqplib"
import { AccessDenied, Refused, Unavailable } from "../ClientError.js"
import {
  type Classify,
  type ClientRuntime,
  classifyTransport,
  listOf,
  passwordOf,
  settledWithin
} from "../runtime/ClientRuntime.js"
import { Reopening } from "../runtime/Reopening.js"
import { isUnknownExchangeType } from "./delayQueues.js"

const connectMsMax = 5000
const closeMsMax = 3000
const heartbeatSeconds = 5

export const classifyAmqp: Classify = (cause) => {
  const { code, message } = cause as { readonly code?: unknown; readonly message: string }
  const replyCode = typeof code === "number" ? code : Number(/: (\d{3}) \([A-Z-]+\)/.exec(message)?.[1])
  if (replyCode === 403 || replyCode === 530) return new AccessDenied({ message, cause })
  // amqplib does not pass on the reply code with which the broker refuses `connection.open`.
  if (message.startsWith("Expected ConnectionOpenOk")) {
    return new Unavailable({ message: "the tenant is offline, does not exist, or is not that of the user", cause })
  }
  // The next attempt declares the work queue without that exchange.
  if (isUnknownExchangeType(cause)) return new Unavailable({ message, cause })
  // amqplib throws a TypeError for a field that the protocol cannot carry, such as a name of over 255 bytes.
  const isRefusal = replyCode === 405 || replyCode === 406 || cause instanceof TypeError || cause instanceof RangeError
  return isRefusal ? new Refused({ message, cause }) : classifyTransport(cause)
}

export const disconnect = async (model: ChannelModel): Promise<void> => {
  await settledWithin(closeMsMax, model.close())
  // The error makes amqplib stop its heartbeats, if the broker has not answered.
  const { stream } = model.connection as unknown as { readonly stream: Socket }
  stream.on("error", () => {}).destroy(new Error("the connection is closed"))
}

/** Calls back once, with the broker's reason if it gave one. */
export const onChannelEnd = (channel: Channel, ended: (reason: Error) => void): void => {
  let reason = new Error("the connection to the broker was lost")
  channel.on("error", (error) => {
    reason = error
  })
  // Before amqplib's own listener, which fails the unconfirmed publishes without a reason.
  channel.prependOnceListener("close", () => ended(reason))
}

export class AmqpConnections {
  /** Set once the broker has refused to declare one. */
  lacksDelayedExchanges = false
  private readonly shared: Reopening<ChannelModel>
  private attempts = Math.floor(Math.random() * 1024)

  constructor(readonly runtime: ClientRuntime) {
    this.shared = new Reopening(async (discard) => (await this.connect()).once("close", discard), disconnect)
    runtime.onClose(() => settledWithin(2 * closeMsMax, this.shared.discard()))
  }

  /** One attempt, at the next address. */
  async connect(): Promise<ChannelModel> {
    const { clientId, options, tls } = this.runtime
    const { login } = options
    const addresses = listOf(options.amqp)
    const address = /^\[?([^@/]+?)\]?:(\d+)$/.exec(addresses[this.attempts++ % addresses.length] ?? "")
    if (address === null) throw new Refused({ message: "queues and endpoints need the option amqp, as host:port" })
    const target = {
      protocol: tls === undefined ? "amqp" : "amqps",
      hostname: address[1],
      port: Number(address[2]),
      vhost: encodeURIComponent(login?.tenant ?? "/"),
      heartbeat: heartbeatSeconds,
      ...(login && { username: login.username, password: passwordOf(login) })
    }
    const model = await amqplib.connect(target, {
      ...tls,
      ...(login === undefined && tls?.cert !== undefined && { credentials: amqplib.credentials.external() }),
      timeout: connectMsMax,
      noDelay: true,
      // A job that a stopping worker gives back has not been attempted.
      clientProperties: { connection_name: clientId, effectmq_counts_failures_only: true }
    })
    // The event `close` follows, and is handled by the users of the channels.
    return model.on("error", (error) => {
      // Some versions of RabbitMQ close the whole connection for an unknown type of exchange.
      this.lacksDelayedExchanges ||= isUnknownExchangeType(error)
    })
  }

  /** A channel of the shared connection. An error closes only its channel, so each queue has its own. */
  async channel(): Promise<ConfirmChannel> {
    return (await this.shared.get()).createConfirmChannel()
  }
}
