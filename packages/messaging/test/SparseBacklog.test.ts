import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { newShards, settled, TestSubscriber, World, type WorldOptions } from "./support/World.js"

/** The most records that may be read for one message of a sparse backlog. */
const recordsPerMessageMax = 200
const reading = "r".repeat(200)

const recordsRead = ({ shards }: World): number => shards.log.reduce((sum, shard) => sum + shard.recordsRead, 0)

const numbers = (count: number): Array<string> => Array.from({ length: count }, (_, index) => String(index))

/** A world with a back end that keeps up with the readings. */
const start = (options: WorldOptions = {}): World => {
  const world = World.make({ shards: newShards(1), ...options })
  new TestSubscriber(world, "back-end", true).subscribe("readings/#")
  world.restored()
  return world
}

const publishReadings = (world: World, count: number): void => {
  for (let index = 1; index <= count; index++) {
    world.publish(`readings/${index % 7}`, reading)
    if (index % 50 === 0) world.commit()
  }
  world.commit()
}

/** Publishes each command to the devices, followed by that many readings. */
const publishCommands = (world: World, devices: Array<TestSubscriber>, commands: Array<string>, readingCount = 1000): void => {
  for (const command of commands) {
    for (const { clientId } of devices) world.publish(clientId, command)
    publishReadings(world, readingCount)
  }
}

const leave = (device: TestSubscriber): TestSubscriber => {
  device.online = false
  device.feed?.detach()
  return device
}

const comeBack = (device: TestSubscriber): void => {
  device.online = true
  device.feed?.attachCounted()
}

const sleeping = (world: World, clientId = "device", room?: number): TestSubscriber =>
  leave(new TestSubscriber(world, clientId, true, room).subscribe(clientId).follow())

/** Returns the number of records that were read until the device had caught up. */
const costOfReturn = async (world: World, device: TestSubscriber, expected: Array<string>): Promise<number> => {
  const before = recordsRead(world)
  comeBack(device)
  await settled(world, () => {
    device.acknowledge()
    expect(device.feed?.isCurrent).toBe(true)
  })
  expect(device.received).toEqual(expected)
  return recordsRead(world) - before
}

/** Opens the committed log again, as a restart or another node does, with a device that has read nothing. */
const reopen = (before: World): { world: World; device: TestSubscriber } => {
  const world = World.make({ shards: { ...newShards(), log: before.shards.log.map((shard) => shard.afterCrash(0)) } })
  const device = new TestSubscriber(world, "device", true)
  device.online = false
  device.subscribe("device", { since: [0] }).follow([0])
  new TestSubscriber(world, "back-end", true).subscribe("readings/#")
  world.restored()
  return { world, device }
}

const countedUpTo = (world: World, offset: number): Promise<void> =>
  settled(world, () => {
    world.time.advance(2)
    expect(world.space.log.counts[0]?.reached).toBeGreaterThanOrEqual(offset)
  })

it.each([
  [2, 1000],
  [2, 10_000],
  [40, 500]
])("a return for %i commands, with %i readings after each, reads little more than the commands", async (count, readingCount) => {
  const world = start()
  const devices = ["a", "b", "c"].map((clientId) => sleeping(world, clientId))
  publishCommands(world, devices, numbers(count), readingCount)
  for (const device of devices)
    expect(await costOfReturn(world, device, numbers(count))).toBeLessThan(count * recordsPerMessageMax)
})

it("a return after a restart is as cheap, also with commands from after the restart", async () => {
  const before = start()
  publishCommands(before, [sleeping(before)], ["0", "1"], 3000)
  const { device, world } = reopen(before)
  publishCommands(world, [device], ["2"])
  await countedUpTo(world, before.space.log.dispatched(0))
  publishCommands(world, [device], ["3"])
  expect(await costOfReturn(world, device, numbers(4))).toBeLessThan(4 * recordsPerMessageMax)
})

it("a device that returns during the count reads only the rest of the log, and misses nothing", async () => {
  const before = start()
  publishCommands(before, [sleeping(before)], numbers(8))
  const { device, world } = reopen(before)
  await countedUpTo(world, 6000)
  expect(await costOfReturn(world, device, numbers(8))).toBeLessThan(4000)
})

it("a device that retention has overtaken learns of the loss, and still skips the readings", async () => {
  const before = start()
  publishCommands(before, [sleeping(before)], numbers(3), 3000)
  await Effect.runPromise(before.shards.log[0].trim(100))
  const { device, world } = reopen(before)
  await countedUpTo(world, before.space.log.dispatched(0))
  expect(await costOfReturn(world, device, ["1", "2"])).toBeLessThan(3 * recordsPerMessageMax)
  expect(device.lostCount).toBeGreaterThan(0)
})

it("a device that leaves before it has taken its queue still knows where the rest is", async () => {
  const world = start()
  const device = new TestSubscriber(world, "device", true, 1).subscribe("device").follow()
  publishCommands(world, [device], numbers(5))
  expect(await costOfReturn(world, leave(device), numbers(5))).toBeLessThan(4 * recordsPerMessageMax)
})

it("the gaps stay within their share of memory, and a device without them gets all its commands", async () => {
  const budget = new Budget({ workingBytes: 16_000 })
  const { backlogGaps } = budget.of
  const world = start({ budget })
  const busy = sleeping(world, "busy")
  publishCommands(world, [busy], numbers(100), 70)
  const devices = numbers(30).map((clientId) => sleeping(world, clientId))
  publishCommands(world, devices, numbers(2))
  expect(backlogGaps.bytes).toBeLessThan(1.1 * backlogGaps.bytesMax)
  // The long backlog has left room for short ones.
  expect(await costOfReturn(world, devices[0], numbers(2))).toBeLessThan(2 * recordsPerMessageMax)
  for (const device of devices.slice(1)) await costOfReturn(world, device, numbers(2))
  await costOfReturn(world, busy, numbers(100))
  expect(backlogGaps.bytes).toBe(0)
})

it("the memory of gaps returns when a feed is cleared or closed, and when the space stops", () => {
  const budget = new Budget()
  const world = start({ budget })
  const devices = ["cleared", "closed", "stopped"].map((clientId) => sleeping(world, clientId))
  publishCommands(world, devices, numbers(3), 100)
  const { bytes } = budget.of.backlogGaps
  devices[0].feed?.clear()
  devices[1].feed?.close()
  expect([bytes > 0, budget.of.backlogGaps.bytes]).toEqual([true, bytes / 3])
  world.space.stop()
  expect(budget.of.backlogGaps.bytes).toBe(0)
})

it.each([1, 2, 3, 4, 5, 6])("devices that come and go at random get each command once and in order (seed %i)", async (seed) => {
  let state = seed
  const below = (limit: number): number => (state = (state * 48_271) % 0x7fffffff) % limit
  const world = start({ shards: newShards(2), feedQueueMax: 4 })
  const devices = numbers(5).map((clientId) => sleeping(world, clientId, 2))
  const sentCounts = devices.map(() => 0)
  for (let step = 0; step < 600; step++) {
    const index = below(devices.length)
    const device = devices[index]
    const publish = () => void world.publish(device.clientId, String(sentCounts[index]++))
    const actions = [
      publish,
      publish,
      publish,
      () => publishReadings(world, below(200)),
      () => (device.online ? leave(device) : comeBack(device)),
      () => device.acknowledge(),
      () => world.time.endTurn(),
      () => {
        for (const shard of world.shards.log) shard.completeReads()
      }
    ]
    for (const shard of world.shards.log) shard.slowReads = below(2) === 0
    actions[below(actions.length)]()
  }
  for (const shard of world.shards.log) {
    shard.slowReads = false
    shard.completeReads()
  }
  world.commit()
  for (const [index, device] of devices.entries()) await costOfReturn(world, device, numbers(sentCounts[index]))
})
