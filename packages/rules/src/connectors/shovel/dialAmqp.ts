/** The connection of a shovel to another broker. */
import { tcpKeepAliveMs } from "@effectmq/runtime/clock/tcpKeepAliveMs"
import { type ChannelModel, type ConfirmChannel, connect } from "amqplib"
import { readExactHeaders } from "./exactHeaders.js"
import type { Dial } from "../Link.js"

export interface AmqpConnection {
  readonly model: ChannelModel
  /** The channels for publishing that no request uses now. */
  readonly idleChannels: Array<ConfirmChannel>
  broken(error: unknown): void
}

/** Declares the end's queue unless it exists, as RabbitMQ's shovel does. */
export const dialAmqp =
  (url: string, queue: string | undefined): Dial<AmqpConnection> =>
  (broken) => {
    const address = new URL(url)
    if (!address.searchParams.has("heartbeat")) address.searchParams.set("heartbeat", "15")
    const abort = new AbortController()
    // The URL can turn the heartbeats off.
    const socketOptions = {
      timeout: 15_000,
      noDelay: true,
      keepAlive: true,
      keepAliveDelay: tcpKeepAliveMs,
      signal: abort.signal
    }
    // While the destination is down, the shovel gives its messages back again and again. That must not use up their delivery limit.
    const connecting = connect(address.href, { ...socketOptions, clientProperties: { effectmq_counts_failures_only: true } })
    const ready = connecting.then(async (connection) => {
      connection.on("error", broken).on("close", (error) => broken(error ?? "the other broker closed the connection"))
      readExactHeaders(connection)
      const probe = (await connection.createChannel()).on("error", () => {})
      const isMissing =
        queue !== undefined &&
        (await probe.checkQueue(queue).then(
          () => false,
          () => true
        ))
      if (isMissing) await (await connection.createChannel()).on("error", broken).assertQueue(queue, { durable: true })
      return { model: connection, idleChannels: [], broken }
    })
    const close = () => {
      // A broker that hangs does not answer the close.
      setTimeout(() => abort.abort(), 1000).unref()
      connecting.then((connection) => connection.close()).catch(() => undefined)
    }
    return { ready, close }
  }
