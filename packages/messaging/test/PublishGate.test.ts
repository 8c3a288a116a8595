import { expect, it } from "vitest"
import { OwnOutage } from "../src/internal/peers/OwnOutage.js"
import { PublishGate } from "../src/internal/peers/PublishGate.js"
import { Message } from "../src/Message.js"
import { World } from "./support/World.js"

it("fails the held messages that would overtake their publisher's retry, and publishes the others", () => {
  const { space, time } = World.make()
  const gate = new PublishGate({ time, isCut: () => false, catchUp: () => {} }, new OwnOutage(time, () => []), () => {})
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
