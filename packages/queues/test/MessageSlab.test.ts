import { expect, it } from "vitest"
import { MessageSlab } from "../src/messages/MessageSlab.js"
import { messageOf } from "./QueueWorld.js"

it("a slab begins with the size of its messages, and grows to 8 KiB", () => {
  const slab = new MessageSlab()
  const inChunk = (id: number) => messageOf(id).movedTo(Buffer.concat([messageOf(id).bytes], 10_000), 0)
  const kept = Array.from({ length: 1000 }, (_, id) => slab.keep(inChunk(id)))
  expect([kept[0]?.bytes.length, kept[999]?.bytes.length]).toEqual([messageOf(0).bytes.length, 8192])
  expect(kept.every(({ bodyStart, bytes }, id) => bytes.readDoubleBE(bodyStart) === id)).toBe(true)
})
