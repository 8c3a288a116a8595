import { expect, it, vi } from "vitest"
import { ProducerWindow } from "../src/sessions/ProducerWindow.js"
import type { Partition } from "../src/topics/Partition.js"

it("the fifth waiting partition causes an early upload", () => {
  const [window, expedite] = [new ProducerWindow(), vi.fn()]
  const uploadCounts = Array.from({ length: 6 }, () => {
    window.appended({ shard: { expedite } } as unknown as Partition, true, { clientId: "c", log: () => {} })
    return expedite.mock.calls.length
  })
  expect(uploadCounts).toEqual([0, 0, 0, 0, 1, 1])
})
