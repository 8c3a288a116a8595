import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { QueueMemory } from "../src/scheduling/QueueMemory.js"
import { MessageQueue } from "../src/MessageQueue.js"
import type { QueueDeclaration, QueueHost } from "../src/Queue.js"
import { QueueOpener } from "../src/opening/QueueOpener.js"
import { plainSettings } from "../src/QueueSettings.js"
import { noStorage } from "../src/QueueStorage.js"
import { LinkedWorld } from "./LinkedWorld.js"
import { plainFormats } from "./QueueWorld.js"

it("a queue that needs no storage opens in the same turn of the event loop, without a stand-in", () => {
  const { pressure, time, turns } = new LinkedWorld()
  const declaration: QueueDeclaration = { name: "q", kind: "classic", durable: true, autoDelete: false, settings: plainSettings }
  const open = (host: QueueHost) =>
    Effect.sync(() => new MessageQueue(declaration, host, turns, new QueueMemory(), noStorage, plainFormats))
  const opening = new QueueOpener(time, pressure).open(
    { tenant: "t", declaration, foreignTopic: undefined, open, discard: Effect.void },
    { deadLetter: () => {}, ended: () => {} }
  )
  expect(Effect.runFork(opening).pollUnsafe()).toMatchObject({ value: expect.any(MessageQueue) })
})
