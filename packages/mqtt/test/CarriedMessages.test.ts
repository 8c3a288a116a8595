import { Message } from "@effectmq/messaging/messages/Message"
import { expect, it } from "vitest"
import { CarryingRoom, MessageSaver, takeMessages } from "../src/handover/CarriedMessages.js"
import { Delivery, notStored } from "../src/sessions/core/outbound/Delivery.js"

const megabyte = Buffer.alloc(2 ** 20, "x")

const queueOf = (count: number): ReadonlyArray<Delivery> =>
  Array.from({ length: count }, (_, number) => {
    const message = new Message(
      `large/${number}`,
      megabyte,
      0,
      megabyte.length,
      1,
      false,
      undefined,
      1,
      0,
      "publisher",
      undefined
    )
    return new Delivery(message, 1, false, undefined, undefined, notStored, -1)
  })

it("has room for a full queue and a full window, and counts a message once for all its subscribers", () => {
  const room = new CarryingRoom({ isFinalized: true })
  const shared = queueOf(33)
  for (let subscriber = 0; subscriber < 20; subscriber++) expect(room.take(shared)).toBe(true)
  expect([room.take(queueOf(33)), room.take(queueOf(33)), room.take(queueOf(1))]).toEqual([true, false, true])
})

it.each([true, false])("restores the saved messages (the upgrade is finished: %s)", (isFinalized) => {
  const records: Array<Buffer> = []
  const saver = new MessageSaver({ isFinalized, save: (_, record) => void records.push(Buffer.from(record)) }, "default")
  const queue = queueOf(2)
  const carried = [...queue, ...queue].map((delivery) => saver.save(delivery))
  expect(records).toHaveLength(isFinalized ? 2 : 0)
  const restored = carried.map(takeMessages({ take: () => records }, "default"))
  expect(restored.map((message) => message?.topic)).toEqual(["large/0", "large/1", "large/0", "large/1"])
  expect(restored.every((message) => message?.payload.equals(megabyte))).toBe(true)
})
