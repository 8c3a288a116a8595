import { describe, expect, it } from "vitest"
import { World } from "./support/World.js"

const restarted = ({ shards }: World) =>
  World.make({ shards: { ...shards, retained: shards.retained.afterCrash(0), delayed: shards.delayed.afterCrash(0) } }).space

const refuse = (world: World) => {
  world.time.endTick()
  world.shards.retained.fail()
  world.shards.delayed.fail()
}

const recover = (world: World) => {
  world.time.advance(1000)
  world.commit()
}

describe("changes that storage refused", () => {
  it("are made good: a restart brings back no retained message that was replaced or removed", () => {
    const world = World.make()
    for (const topic of ["replaced", "removed", "twice"]) world.publish(topic, "old", { retain: true })
    world.commit()
    for (const topic of ["replaced", "twice"]) world.publish(topic, "new", { retain: true, qos: 0 })
    world.space.retained.delete("removed")
    refuse(world)
    world.publish("twice", "newest", { retain: true })
    recover(world)
    const found = restarted(world).retained.match("#")
    expect(found.map(({ message }) => `${message.topic} ${message.payload}`).sort()).toEqual(["replaced new", "twice newest"])
  })

  it("bring back no delayed message that was cancelled, nor one whose publisher was refused", () => {
    const world = World.make()
    const schedule = () => world.space.delayed.schedule(world.message("a", "x"), world.time.nowMs() + 60_000, undefined, 0)
    const id = schedule() as string
    world.commit()
    world.space.delayed.cancel(id)
    schedule()
    refuse(world)
    expect(restarted(world).delayed.count).toBe(1)
    recover(world)
    expect(restarted(world).delayed.count).toBe(0)
  })

  it("hold up no later publisher", () => {
    const world = World.make()
    const first = world.publish("a", "1", { retain: true })
    refuse(world)
    const second = world.publish("b", "2", { retain: true })
    world.commit()
    expect([world.failed, world.acknowledged]).toEqual([[first], [second]])
  })
})
