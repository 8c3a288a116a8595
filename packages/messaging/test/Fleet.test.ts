import type { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { expect, it } from "vitest"
import { newShards, settled, TestSubscriber, World } from "./support/World.js"

it("a fleet that gets in one by one shares its passes over the log", async () => {
  const world = World.make({ shards: newShards(1) })
  world.restored()
  const fleet = Array.from({ length: 500 }, (_, index) => new TestSubscriber(world, `d${index}`, true))
  for (const device of fleet) device.subscribe(device.clientId).follow().feed?.detach()
  for (const text of ["1", "2"]) for (const { clientId } of fleet) world.publish(clientId, text)
  world.commit()
  for (const device of fleet) {
    world.space.log.arrivals.arrived()
    device.feed?.attach()
    await settled(world, () => world.time.advance(1))
  }
  await settled(world, () => {
    world.time.advance(1)
    expect(fleet.filter(({ received }) => received.join() !== "1,2").length).toBe(0)
  })
  expect(world.shards.log[0]?.reads).toBeLessThan(fleet.length / 5)
})

it("a subscriber that reads one source again loses nothing by what is read for another in the next", async () => {
  const world = World.make()
  const topicIn = (source: number) => [..."abcdefgh"].find((topic) => world.space.routes.sourceOf(topic) === source) as string
  const away = (id: string) => {
    const subscriber = new TestSubscriber(world, id, true).subscribe("#").follow()
    subscriber.feed?.detach()
    return subscriber
  }
  const early = away("early")
  world.publish(topicIn(0), "1")
  world.publish(topicIn(1), "2")
  world.commit()
  const late = away("late")
  world.publish(topicIn(1), "3")
  world.commit()
  const slow = world.shards.log[0] as ManualShard
  slow.slowReads = true
  for (const { feed } of [early, late]) feed?.attach()
  await settled(world, () => expect(late.received).toEqual(["3"]))
  slow.completeReads()
  await settled(world, () => expect(early.received).toEqual(["1", "2", "3"]))
})
