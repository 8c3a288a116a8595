import { soleOwnership } from "@effectmq/cluster/ownership/Ownership"
import { expect, it } from "vitest"
import { OwnOutage } from "../src/cluster/OwnOutage.js"
import { PublishGate } from "../src/cluster/PublishGate.js"
import { Message } from "../src/messages/Message.js"
import { World } from "./support/World.js"

it("fails the held messages that would overtake their publisher's retry, and publishes the others", () => {
  const { space, time } = World.make()
  const gate = new PublishGate({ time, ownership: soleOwnership }, new OwnOutage(time, () => []), () => {})
  const failed: Array<boolean> = []
  const message = new Message("t", Buffer.from("x"), 0, 1, 2, false, undefined, 0, 0, "p", undefined)
  for (const overtakes of [true, false]) {
    gate.hold(
      space,
      message,
      { wouldOvertake: () => overtakes, acknowledged: (_, error) => failed.push(error?.isOutcomeUnknown === true) },
      0
    )
  }
  gate.release()
  expect([failed, space.counters.messagesIn]).toEqual([[true, false], 1])
})

it("publishes the will of a publisher that it disconnects after that publisher's held messages", () => {
  const { space, time } = World.make()
  const gate = new PublishGate({ time, ownership: soleOwnership }, new OwnOutage(time, () => []), () => {})
  const published: Array<string> = []
  const messageOf = (topic: string) => new Message(topic, Buffer.from("x"), 0, 1, 2, false, undefined, 0, 0, "p", undefined)
  space.publish = (message) => {
    if (gate.openUntilMs > 0) published.push(message.topic)
    else gate.hold(space, message, undefined, 0)
    return 0
  }
  gate.hold(
    space,
    messageOf("failed"),
    { wouldOvertake: () => true, acknowledged: () => space.publish(messageOf("will"), undefined, 0) },
    0
  )
  gate.hold(space, messageOf("online"), undefined, 0)
  expect(gate.renew(true)).toBe(true)
  gate.release()
  expect(published).toEqual(["online", "will"])
})

it("holds a will beyond its limit, so that no retry publishes it after the keeper has", () => {
  const { space, time } = World.make()
  const outage = new OwnOutage(time, () => [])
  const gate = new PublishGate({ time, ownership: soleOwnership }, outage, () => {})
  const payload = Buffer.alloc(1024 * 1024)
  const clientIds = Array.from({ length: 70 }, (_, at) => `c${at}`)
  const refused: Array<string> = []
  const hold = (clientId: string, isWill: boolean) => {
    const message = new Message("t", payload, 0, payload.length, 2, false, undefined, 0, 0, clientId, undefined)
    gate.hold(
      space,
      message,
      { publishedWill: isWill ? {} : undefined, acknowledged: (_, error) => error && refused.push(clientId) },
      0
    )
  }
  for (const clientId of clientIds) hold(clientId, true)
  hold("publisher", false)
  expect([refused, gate.heldCount]).toEqual([["publisher"], clientIds.length])
})

it("holds the QoS 0 wills of its own clients up to a higher limit", () => {
  const { space, time } = World.make()
  const gate = new PublishGate({ time, ownership: soleOwnership }, new OwnOutage(time, () => []), () => {})
  const payload = Buffer.alloc(1024 * 1024)
  const will = new Message("t", payload, 0, payload.length, 0, false, undefined, 0, 0, "c", undefined)
  const results = Array.from({ length: 513 }, () => gate.hold(space, will, { publishedWill: {}, acknowledged: () => {} }, 0))
  expect([gate.heldCount, results.indexOf(false)]).toEqual([512, 512])
})
