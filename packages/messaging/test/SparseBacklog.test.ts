import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { describe, expect, it, vi } from "vitest"
import { BacklogGaps, type Gaps } from "../src/log/BacklogGaps.js"
import { addStandIn } from "../src/space/StandIn.js"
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
    world.time.advance(2)
    device.acknowledge()
    expect(device.feed?.isCurrent).toBe(true)
  })
  expect(device.received).toEqual(expected)
  return recordsRead(world) - before
}

/** Opens the committed log again, as a restart or another node does. The caller rebuilds the subscribers and calls `restored`. */
const afterCrash = ({ shards }: World, options: WorldOptions = {}): World =>
  World.make({ ...options, shards: { ...newShards(), log: shards.log.map((shard) => shard.afterCrash(0)) } })

/** An offline subscriber that has read the log up to the position. */
const rebuilt = (world: World, clientId: string, { filter = clientId, position = 0 } = {}): TestSubscriber => {
  const device = new TestSubscriber(world, clientId, true)
  device.online = false
  const { log } = world.shards
  return device.subscribe(filter, { since: log.map(() => 0) }).follow(log.map(() => position))
}

/** Restarts with a device that has read nothing. */
const reopen = (before: World): { world: World; device: TestSubscriber } => {
  const world = afterCrash(before)
  const device = rebuilt(world, "device")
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

describe("before the count after a restart has ended", () => {
  const clientIds = numbers(20)
  const commands = numbers(3)
  /** The most records that a device may read in search of its next command. That is a short read and a full one. */
  const searchRecordsMax = 1500

  /** Returns a restarted world whose log has commands for the devices, and many readings. */
  const crashed = (): { world: World; logLength: number } => {
    const before = start()
    const devices = clientIds.map((clientId) => sleeping(before, clientId))
    publishCommands(before, devices, commands, 10_000)
    return { world: afterCrash(before), logLength: before.space.log.dispatched(0) }
  }

  /** The count makes no progress meanwhile, because no time passes. */
  const returnInTurn = async (world: World, devices: Array<TestSubscriber>): Promise<void> => {
    for (const device of devices) {
      comeBack(device)
      await settled(world, () => expect(device.received.length).toBeGreaterThan(0))
    }
  }

  const caughtUp = (world: World, devices: Array<TestSubscriber>, expected: Array<string>): Promise<void> =>
    settled(world, () => {
      world.time.advance(2)
      for (const device of devices) expect([device.received, device.feed?.isCurrent]).toEqual([expected, true])
    })

  const ownRecordsMax = clientIds.length * commands.length * (searchRecordsMax + recordsPerMessageMax)

  it("devices that return one at a time share the count's pass, and get later commands in order", async () => {
    const { logLength, world } = crashed()
    const devices = clientIds.map((clientId) => rebuilt(world, clientId))
    world.restored()
    await returnInTurn(world, devices)
    expect(recordsRead(world)).toBeLessThan(devices.length * searchRecordsMax)
    publishCommands(world, devices, ["3"], 0)
    await caughtUp(world, devices, numbers(4))
    expect(recordsRead(world)).toBeLessThan(1.2 * logLength + ownRecordsMax)
    expect(world.space.log.isCountAwaited).toBe(false)
  })

  it("devices search no more than the rebuild of the other sessions costs", async () => {
    const { logLength, world } = crashed()
    const release = addStandIn(world.space, logLength / 8 + 1000)
    world.restored()
    const devices = clientIds.map((clientId) => rebuilt(world, clientId))
    // The first device need not wait for the rebuild.
    await costOfReturn(world, devices[0], commands)
    await returnInTurn(world, devices.slice(1))
    expect(recordsRead(world)).toBeLessThan(2 * logLength + devices.length * searchRecordsMax)
    release()
    await caughtUp(world, devices, commands)
  })

  it("the count does not rest while a device waits for it", async () => {
    const { world } = crashed()
    const device = rebuilt(world, "0")
    rebuilt(world, "back-end", { filter: "readings/#" })
    world.restored()
    await returnInTurn(world, [device])
    await countedUpTo(world, 1)
    await settled(world, () => {
      world.time.advance(0)
      expect(device.received).toEqual(commands)
    })
  })

  it("a dense backlog does not wait for the count", async () => {
    const { logLength, world } = crashed()
    const backEnd = rebuilt(world, "back-end", { filter: "readings/#", position: logLength - 5000 })
    world.restored()
    comeBack(backEnd)
    await settled(world, () => expect([backEnd.received.length, backEnd.feed?.isCurrent]).toEqual([5000, true]))
    expect(world.space.log.counts[0].reached).toBe(0)
  })

  it("the count decodes few of the messages that a busy subscriber has already got", async () => {
    const { logLength, world } = crashed()
    const backEnd = rebuilt(world, "back-end", { filter: "readings/#", position: logLength - 500 })
    const read = vi.spyOn(world.space.log, "read")
    world.restored()
    await countedUpTo(world, logLength)
    expect(backEnd.feed?.waitingCount).toBe(500)
    expect(read.mock.calls[1][1]).toBeGreaterThan(0.8 * logLength)
  })

  it("a device reads its own part of the log if the count cannot read an earlier part", async () => {
    const { world } = crashed()
    const [shard] = world.shards.log
    const read = shard.read.bind(shard)
    const damage = new StorageError({ reason: "io", message: "the first segment is damaged" })
    Object.assign(shard, { read: (...call: Parameters<typeof read>) => (call[0] < 100 ? Effect.fail(damage) : read(...call)) })
    const device = rebuilt(world, "0", { position: 100 })
    world.restored()
    await costOfReturn(world, device, ["1", "2"])
  })

  it("a device that leaves with a queue gets those commands when it returns after the count", async () => {
    const { logLength, world } = crashed()
    const device = rebuilt(world, "0")
    world.restored()
    device.room = 0
    comeBack(device)
    await settled(world, () => expect(device.feed?.queuedCount).toBe(1))
    await countedUpTo(world, logLength)
    leave(device).room = 10
    await costOfReturn(world, device, commands)
  })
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

it("the gaps of 100,000 devices with five commands each fit on a node of 1 GiB", () => {
  // Relief begins at 80 %, and the program itself takes less than 250 MiB.
  const { backlogGaps } = new Budget({ workingBytes: (0.8 * 1024 - 250) * 1024 * 1024 }).of
  const gaps = new BacklogGaps(backlogGaps)
  let list: Gaps | undefined
  for (let device = 0; device < 100_000; device++) {
    list = undefined
    for (let command = 0; command < 5; command++) list = gaps.add(list, 1000 * command + 1, 1000 * (command + 1))
  }
  expect(list).toHaveLength(10)
  expect(backlogGaps.bytes).toBeLessThan(backlogGaps.bytesMax / 2)
})

it.each(numbers(24).map(Number))(
  "devices that come and go at random get each command once and in order (seed %i)",
  async (seed) => {
    let state = seed + 1
    const below = (limit: number): number => (state = (state * 48_271) % 0x7fffffff) % limit
    let world = start({ shards: newShards(2), feedQueueMax: 4 })
    let devices = numbers(5).map((clientId) => sleeping(world, clientId, 2))
    const sentCounts = devices.map(() => 0)
    let release: (() => void) | undefined
    // Most seeds begin with a restart, and half of those with a stand-in.
    if (seed >= 6) {
      for (let step = 0; step < 60; step++) {
        const index = below(devices.length)
        world.publish(devices[index].clientId, String(sentCounts[index]++))
        publishReadings(world, below(3) === 0 ? below(1500) : 0)
      }
      world = afterCrash(world, { feedQueueMax: 4 })
      if (seed % 2 === 0) release = addStandIn(world.space, below(2000))
      devices = devices.map(({ clientId }) => Object.assign(rebuilt(world, clientId), { room: 2 }))
      rebuilt(world, "back-end", { filter: "readings/#" })
      world.restored()
    }
    const releaseStep = below(400)
    for (let step = 0; step < 600; step++) {
      if (step === releaseStep) release?.()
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
        () => world.time.advance(below(4)),
        () => {
          for (const shard of world.shards.log) shard.completeReads()
        }
      ]
      for (const shard of world.shards.log) shard.slowReads = below(2) === 0
      actions[below(actions.length)]()
      if (step % 4 === 0) await new Promise((resolve) => setImmediate(resolve))
    }
    for (const shard of world.shards.log) {
      shard.slowReads = false
      shard.completeReads()
    }
    world.commit()
    for (const [index, device] of devices.entries()) await costOfReturn(world, device, numbers(sentCounts[index]))
  }
)
