/**
 * Writes basic.ack straight into a connection's output, which is much faster than the method codec.
 */
import type { Connection } from "@effectmq/network/connections/Connection"

const ackFrame = Buffer.from([1, 0, 0, 0, 0, 0, 13, 0, 60, 0, 80, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xce])

export const writeAck = (output: Connection, channelId: number, deliveryTag: number, multiple: boolean): void => {
  output.reserve(ackFrame.length)
  const { buffer, length } = output
  for (let index = 0; index < ackFrame.length; index++) buffer[length + index] = ackFrame[index] as number
  buffer[length + 1] = channelId >>> 8
  buffer[length + 2] = channelId
  if (deliveryTag > 0xffffffff) buffer.writeUInt32BE(Math.floor(deliveryTag / 0x100000000), length + 11)
  buffer.writeUInt32BE(deliveryTag >>> 0, length + 15)
  buffer[length + 19] = multiple ? 1 : 0
  output.length = length + ackFrame.length
}
