import { ManualShard } from "@effectmq/testing/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { PeerStore } from "../src/cluster/PeerStore.js"
import { World } from "./support/World.js"

it("a write that was refused does not undo a newer one when it is tried again", () => {
  const { time } = World.make()
  const shard = new ManualShard()
  const open = () => Effect.runSync(PeerStore.open(shard, time, () => "log"))
  const store = open()
  store.heardFrom = [1]
  time.endTick()
  shard.fail()
  store.heardFrom = [2]
  time.endTick()
  shard.commit()
  let isWritten = false
  store.whenWritten(() => {
    isWritten = true
  })
  time.advance(1000)
  time.endTick()
  shard.commit()
  expect([open().heardFrom, isWritten]).toEqual([[2], true])
})
