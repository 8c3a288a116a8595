/**
 * Transactions for amqplib, which knows their frames and has no methods for them.
 */
import type { Channel, ChannelModel } from "amqplib"

const txClass = 90 << 16

export const transacted = async (connection: Pick<ChannelModel, "createChannel">) => {
  const channel: Channel = (await connection.createChannel()).on("error", () => undefined)
  const caller = channel as unknown as { rpc(method: number, fields: object, answer: number): Promise<unknown> }
  const call = (method: number) => caller.rpc(txClass + method, {}, txClass + method + 1)
  await call(10)
  return { channel, commit: () => call(20) }
}
