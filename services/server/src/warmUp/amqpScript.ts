/** Warms up AMQP 0.9.1 with transient and persistent messages, publisher confirms and acknowledgements. */
import { integer, payload, rounds, type Script, sized, user } from "./Conversation.js"

const channel = 1
const queue = sized(1, "warm-up")
const reserved = integer(0, 2)
const noFlags = Buffer.of(0)
const emptyTable = integer(0, 4)

const frame = (type: number, channelId: number, ...parts: ReadonlyArray<Buffer>): Buffer =>
  Buffer.concat([Buffer.of(type), integer(channelId, 2), sized(4, Buffer.concat(parts)), Buffer.of(0xce)])

const idOf = (classId: number, methodId: number): Buffer => Buffer.of(0, classId, 0, methodId)

const connectionMethod = (methodId: number, ...fields: ReadonlyArray<Buffer>): Buffer =>
  frame(1, 0, idOf(10, methodId), ...fields)

const channelMethod = (classId: number, methodId: number, ...fields: ReadonlyArray<Buffer>): Buffer =>
  frame(1, channel, idOf(classId, methodId), ...fields)

const tuneOk = connectionMethod(31, integer(channel, 2), integer(131_072, 4), integer(0, 2))
const connectionOpen = connectionMethod(40, sized(1, "/"), sized(1, ""), noFlags)
const channelOpen = channelMethod(20, 10, sized(1, ""))
const confirmSelect = channelMethod(85, 10, noFlags)
const declareDurable = channelMethod(50, 10, reserved, queue, Buffer.of(2), emptyTable)
const consume = channelMethod(60, 20, reserved, queue, sized(1, user), noFlags, emptyTable)
/** Delivery tag 0 with `multiple`. */
const acknowledgeAll = channelMethod(60, 80, Buffer.alloc(8), Buffer.of(1))

const publishOf = (deliveryMode: 1 | 2): Buffer =>
  Buffer.concat([
    channelMethod(60, 40, reserved, sized(1, ""), queue, noFlags),
    frame(2, channel, idOf(60, 0), integer(0, 4), integer(payload.length, 4), integer(0x1000, 2), Buffer.of(deliveryMode)),
    frame(3, channel, payload)
  ])

export const amqpScript: Script = async (conversation, password) => {
  const startOk = connectionMethod(11, emptyTable, sized(1, "PLAIN"), sized(4, `\0${user}\0${password}`), sized(1, "en_US"))
  await conversation.send(Buffer.from("AMQP"), Buffer.of(0, 0, 9, 1)).until(idOf(10, 10))
  await conversation.send(startOk).until(idOf(10, 30))
  await conversation.send(tuneOk, connectionOpen).until(idOf(10, 41))
  await conversation.send(channelOpen, confirmSelect, declareDurable, consume).until(idOf(60, 21))
  const messages = [publishOf(1), publishOf(1), publishOf(2)]
  for (let round = 0; round < rounds; round++) {
    conversation.send(acknowledgeAll, ...messages)
    for (const _ of messages) await conversation.until(payload)
  }
  return messages.length * rounds
}
