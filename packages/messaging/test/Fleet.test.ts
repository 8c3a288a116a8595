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
