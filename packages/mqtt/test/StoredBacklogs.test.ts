/** After a crash, a session finds its backlog without a pass over the log, and no message is missing from it. */
import { tailOffsetsMax } from "@effectmq/messaging/log/LogGrowth"
import { GroupStore } from "@effectmq/messaging/shared/GroupStore"
import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { thresholds } from "@effectmq/runtime/Thresholds"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import * as Effect from "effect/Effect"
import { afterEach, expect, it } from "vitest"
import { MqttWorld, type WorldClient, type WorldOptions } from "./support/MqttWorld.js"

const persistent = { clean: false, properties: { sessionExpiryInterval: 100_000 } } as const
/** A short read returns a few batches of readings beside the message that is wanted. */
const recordsPerMessageMax = 200
const reading = "r".repeat(300)

const usual = { ...thresholds }
afterEach(() => void Object.assign(thresholds, usual))

const numbers = (count: number): Array<string> => Array.from({ length: count }, (_, index) => String(index))
const shardsOf = (world: MqttWorld, topic: string) => [...world.shards].filter(({ id }) => id.topic === topic)
const recordsRead = (world: MqttWorld) => shardsOf(world, "__mqtt").reduce((sum, shard) => sum + shard.recordsRead, 0)
const sessionRecords = (world: MqttWorld) => shardsOf(world, "__sessions").reduce((sum, shard) => sum + shard.endOffset(), 0)
const queuedCount = (world: MqttWorld, clientId: string) => world.tenant.registry.get(clientId)?.outbound.queuedCount

const nextTurn = () => new Promise((resolve) => setImmediate(resolve))

const until = async (world: MqttWorld, isDone: () => boolean): Promise<void> => {
  for (let turn = 0; turn < 2000 && !isDone(); turn++) {
    world.advance(20)
    world.settle()
    await nextTurn()
  }
  expect(isDone()).toBe(true)
}

const counted = (world: MqttWorld) => until(world, () => world.tenant.space.log.isCounted)

const save = (world: MqttWorld): void => {
  world.save()
  world.settle()
}

/** The log is trimmed only up to an offset that an earlier trim has released, and that a checkpoint has stored. */
const trim = async (world: MqttWorld): Promise<void> => {
  for (let round = 0; round < 3; round++) {
    save(world)
    await Effect.runPromise(world.tenant.space.maintain)
  }
}

const send = (client: WorldClient, topic: string, payload: string, messageId = 1): void =>
  client.send({ cmd: "publish", topic, payload, qos: 1, retain: false, dup: false, messageId })

const publish = (world: MqttWorld, topic: string, payloads: ReadonlyArray<string>): void => {
  const publisher = world.connect("publisher")
  for (const [index, payload] of payloads.entries()) {
    send(publisher, topic, payload, index + 1)
    if (index % 20 === 19) world.settle()
  }
  world.settle()
}

const publishReadings = (world: MqttWorld, count: number) => publish(world, "back-end", Array(count).fill(reading))

/** Sends each command to the device, followed by readings. */
const publishCommands = (world: MqttWorld, commands: ReadonlyArray<string>, readingCount = 2000): void => {
  for (const command of commands) {
    publish(world, "device", [command])
    publishReadings(world, readingCount)
  }
}

/** Each offline session subscribes to its own client id. */
const start = async (options: WorldOptions = {}, clientIds = ["device", "back-end"]): Promise<MqttWorld> => {
  const world = await MqttWorld.make({ sources: 1, ...options })
  for (const clientId of clientIds) {
    const client = world.connect(clientId, persistent)
    client.subscribe(clientId, { qos: 1 })
    client.cut()
  }
  return world
}

/** Acknowledges the messages that the client has received, and returns their payloads. */
const acknowledge = (client: WorldClient): Array<string> =>
  client.take().flatMap((packet) => {
    if (packet.cmd !== "publish") return []
    client.send({ cmd: "puback", messageId: packet.messageId ?? 0 })
    return [String(packet.payload)]
  })

const drain = async (world: MqttWorld, clientId = "device"): Promise<Array<string>> => {
  const client = world.connect(clientId, persistent)
  const received: Array<string> = []
  await until(world, () => {
    received.push(...acknowledge(client))
    const outbound = world.tenant.registry.get(clientId)?.outbound
    return outbound?.feed?.isCurrent === true && outbound.inflightCount === 0
  })
  client.cut()
  return received
}

/** Subscribes an offline session to more filters. */
const subscribe = (world: MqttWorld, clientId: string, ...filters: ReadonlyArray<string>): void => {
  const client = world.connect(clientId, persistent)
  for (const filter of filters) client.subscribe(filter, { qos: 1 })
  client.cut()
}

const jobs = "$share/workers/jobs"

const publishJobs = (world: MqttWorld, payloads: ReadonlyArray<string>, readingCount: number): void => {
  for (const payload of payloads) {
    publish(world, "jobs", [payload])
    publishReadings(world, readingCount)
  }
}

const drainJobs = async (world: MqttWorld): Promise<Array<string>> => {
  const client = world.connect("worker", persistent)
  const received: Array<string> = []
  await until(world, () => {
    received.push(...acknowledge(client))
    return world.tenant.space.group("jobs", "workers")?.isDrained === true
  })
  client.cut()
  return received
}

const saveGroups = (world: MqttWorld): void => {
  world.tenant.space.saveGroups()
  world.settle()
}

it.each([
  { readingCount: 1000, sessionsAtOnce: 10_000, sources: 1 },
  { readingCount: 10_000, sessionsAtOnce: 10_000, sources: 1 },
  { readingCount: 3000, sessionsAtOnce: 0, sources: 1 },
  { readingCount: 3000, sessionsAtOnce: 10_000, sources: 3 }
])("a return after a crash reads little more than its commands: %j", async ({ readingCount, sessionsAtOnce, sources }) => {
  thresholds.sessionsAtOnce = sessionsAtOnce
  const before = await start({ sources })
  publishCommands(before, numbers(3), readingCount)
  save(before)
  publishCommands(before, ["3"], 100)
  const world = await before.crash()
  expect(await drain(world)).toEqual(numbers(4))
  await counted(world)
  expect(recordsRead(world)).toBeLessThan(4 * recordsPerMessageMax + 300)
  expect(queuedCount(world, "back-end")).toBe(3 * readingCount + 100)
})

it.each([0, 10_000])("a return neither reads the tail nor waits for its count (%i sessions at once)", async (count) => {
  thresholds.sessionsAtOnce = count
  const clientIds = numbers(5)
  const budget = new Budget()
  const before = await start({ budget }, ["back-end", ...clientIds])
  for (const clientId of clientIds) subscribe(before, clientId, `+/${clientId}/#`)
  const listener = before.connect("0", persistent)
  listener.subscribe("back-end", { qos: 0 })
  listener.cut()
  const command = (world: MqttWorld, payload: string, prefix = "") => {
    for (const clientId of clientIds) publish(world, prefix + clientId, [payload])
    publishReadings(world, 4000)
  }
  command(before, "stored")
  save(before)
  for (const prefix of ["", "to/", ""]) command(before, `tail ${prefix}`, prefix)
  const world = await before.crash()
  command(world, "new")
  // No time passes, so the count does not begin.
  for (const clientId of clientIds) {
    const [readBefore, client] = [recordsRead(world), world.connect(clientId, persistent)]
    for (let turn = 0; turn < 100 && world.tenant.registry.get(clientId)?.outbound.feed?.isCurrent !== true; turn++) {
      await nextTurn()
      world.settle()
    }
    expect(acknowledge(client)).toEqual(["stored", "tail ", "tail to/", "tail ", "new"])
    expect(recordsRead(world) - readBefore).toBeLessThan(5 * recordsPerMessageMax)
  }
  expect([world.tenant.space.log.isCounted, budget.of.tailIndexes.bytes > 0]).toEqual([false, true])
  await counted(world)
  expect([queuedCount(world, "back-end"), budget.of.tailIndexes.bytes]).toEqual([20_000, 0])
})

it("an index of the tail that runs out of memory hides no message", async () => {
  thresholds.sessionsAtOnce = 0
  const budget = new Budget({ workingBytes: 320_000 })
  const before = await start({ budget })
  publishCommands(before, numbers(4), 1000)
  const world = await before.crash()
  expect(world.tenant.space.log.counts[0].tail?.end).toBe(2048)
  expect(await drain(world)).toEqual(numbers(4))
})

it("costly lookups in the index of the tail are given up, and hide no message", async () => {
  thresholds.sessionsAtOnce = 0
  const clientIds = numbers(20)
  const before = await start({}, clientIds)
  subscribe(before, "back-end", "site/#")
  for (const clientId of clientIds) subscribe(before, clientId, "+/+/alarm")
  const publisher = before.connect("publisher")
  for (const device of numbers(3000)) {
    send(publisher, `site/${device}/${device}`, "")
    if (device.endsWith("500")) send(publisher, `site/${device}/alarm`, device, 2)
    before.settle()
  }
  publish(before, "site/0/alarm", ["last"])
  const world = await before.crash()
  const clients = clientIds.map((clientId) => world.connect(clientId, persistent))
  world.settle()
  const { tail } = world.tenant.space.log.counts[0]
  const lookUp = (filter: string) => tail?.rangesOf([filter], tail.start, tail.end)
  expect([lookUp("+/+/alarm"), lookUp("site/0/alarm")]).toEqual([undefined, [3003, 3004]])
  await counted(world)
  for (const client of clients) expect(acknowledge(client)).toEqual(["500", "1500", "2500", "last"])
})

it.each([
  { filter: "jobs", topic: "__sessions" },
  { filter: jobs, topic: "__groups" }
])("a busy log does not keep writing many unacknowledged messages to $topic", async ({ filter, topic }) => {
  const world = await start({}, ["back-end"])
  for (const clientId of numbers(6)) world.connect(clientId, persistent).subscribe(filter, { qos: 1 })
  const recordCount = () => shardsOf(world, topic).reduce((sum, shard) => sum + shard.endOffset(), 0)
  publish(world, "jobs", Array(filter === jobs ? 6000 : 1000).fill(""))
  const countBefore = recordCount()
  publish(world, "back-end", Array(tailOffsetsMax).fill(""))
  expect(recordCount()).toBe(countBefore)
})

it("a busy log stores the backlogs of sessions and groups without waiting for a timer", async () => {
  const before = await start()
  subscribe(before, "worker", jobs)
  publish(before, "device", ["command"])
  publishJobs(before, ["job"], tailOffsetsMax + 100)
  const world = await before.crash()
  expect([await drain(world), await drainJobs(world)]).toEqual([["command"], ["job"]])
  await counted(world)
  expect(recordsRead(world)).toBeLessThan(1000)
})

it("a long tail ends however many sessions have new messages, but they are not written again at once", async () => {
  const world = await start({}, ["back-end"])
  for (const clientId of numbers(4500)) subscribe(world, clientId, "all")
  const { backlogs } = world.tenant.store
  const broadcast = () => {
    publish(world, "all", ["news"])
    publish(world, "back-end", Array(tailOffsetsMax).fill(""))
    save(world)
  }
  broadcast()
  broadcast()
  expect(backlogs.ends).toEqual([tailOffsetsMax + 1])
  world.advance(1000)
  save(world)
  expect(backlogs.ends).toEqual([2 * tailOffsetsMax + 2])
})

it.each([1, 100])("a worker's return after crashes reads little more than its jobs (queue of %i)", async (feedQueueMax) => {
  let world = await start({ feedQueueMax, sources: 2 })
  subscribe(world, "worker", jobs)
  for (const round of [["0", "1"], ["2"]]) {
    publishJobs(world, round, 2000)
    saveGroups(world)
    // The group has made no progress since its last snapshot.
    publishReadings(world, 2000)
    saveGroups(world)
    save(world)
    world = await world.crash()
  }
  expect(await drainJobs(world)).toEqual(numbers(3))
  expect(recordsRead(world)).toBeLessThan(3 * recordsPerMessageMax)
})

it("a group stores no backlog before the upgrade is finished", async () => {
  const before = await start({ isFinalized: () => false })
  subscribe(before, "worker", jobs)
  publishJobs(before, numbers(2), 200)
  saveGroups(before)
  const group = before.tenant.space.group("jobs", "workers")
  const stored = await Effect.runPromise(GroupStore.open(before.shard("__groups/0"), before.time, []))
  expect(group && stored.stored(group)).toMatchObject({ positions: [0], backlog: undefined })
  expect(await drainJobs(await before.crash())).toEqual(numbers(2))
})

it("the backlog stays cheap and is counted once through several crashes, also if they come before the count", async () => {
  thresholds.sessionsAtOnce = 0
  let world = await start()
  for (const command of numbers(4)) {
    publishCommands(world, [command])
    world.tenant.registry.get("device")?.progressMoved()
    save(world)
    world = await world.crash()
    if (command === "1") await counted(world)
  }
  await counted(world)
  expect([queuedCount(world, "device"), queuedCount(world, "back-end")]).toEqual([4, 8000])
  save(world)
  world = await world.crash()
  expect(await drain(world)).toEqual(numbers(4))
  expect(recordsRead(world)).toBeLessThan(4 * recordsPerMessageMax)
})

it("idle sessions cause no writes, and do not hold the log after a crash", async () => {
  const before = await start({}, ["back-end", ...numbers(50)])
  save(before)
  const written = sessionRecords(before)
  publishReadings(before, 2000)
  save(before)
  // These are the back end's progress and the checkpoint.
  expect(sessionRecords(before)).toBe(written + 2)
  publishReadings(before, 10)
  const world = await before.crash()
  await counted(world)
  world.tenant.registry.clear("back-end")
  await trim(world)
  expect(world.tenant.space.log.start(0)).toBe(2010)
  expect(sessionRecords(world)).toBeLessThan(written + 10)
})

it("a broadcast to many sessions is stored only once the log has grown in proportion", async () => {
  const world = await start({}, ["back-end"])
  for (const clientId of numbers(50)) {
    const client = world.connect(clientId, persistent)
    client.subscribe("all", { qos: 1 })
    client.cut()
  }
  save(world)
  const written = sessionRecords(world)
  publish(world, "all", ["news"])
  save(world)
  expect(sessionRecords(world)).toBe(written + 1)
  publishReadings(world, 1000)
  save(world)
  const again = await world.crash()
  expect([await drain(again, "7"), queuedCount(again, "8")]).toEqual([["news"], 1])
  expect(recordsRead(again)).toBeLessThan(recordsPerMessageMax)
})

it("nothing new is stored before the upgrade is finished, and the backlogs of that time are stored afterwards", async () => {
  let isFinalized = false
  const before = await start({ isFinalized: () => isFinalized })
  publishCommands(before, numbers(2))
  save(before)
  expect(before.tenant.registry.get("device")?.progress().backlog).toBeUndefined()
  const upgraded = await before.crash()
  await counted(upgraded)
  save(upgraded)
  expect(upgraded.tenant.store.backlogs.ends).toEqual([])
  isFinalized = true
  save(upgraded)
  // The node that takes over has an older image of the metadata.
  isFinalized = false
  const behind = await upgraded.crash()
  behind.tenant.registry.get("device")?.progressMoved()
  save(behind)
  const world = await behind.crash()
  expect(await drain(world)).toEqual(numbers(2))
  expect(recordsRead(world)).toBeLessThan(2 * recordsPerMessageMax)
})

it("the checkpoint does not pass a backlog that could not be written", async () => {
  const before = await start()
  publishCommands(before, ["0"], 100)
  for (const shard of shardsOf(before, "__sessions")) shard.broken = true
  save(before)
  for (const shard of shardsOf(before, "__sessions")) shard.broken = false
  expect(await drain(await before.crash())).toEqual(["0"])
  publishCommands(before, ["1"], 100)
  before.advance(1000)
  save(before)
  expect(before.tenant.store.backlogs.ends).toEqual([202])
  expect(await drain(await before.crash())).toEqual(["0", "1"])
})

it("messages that the offline limit has dropped do not count against it after a crash", async () => {
  const before = await start({ offlineMax: 10 }, ["device"])
  publish(before, "device", numbers(10))
  save(before)
  publish(before, "device", ["10", "11", "12"])
  await trim(before)
  expect(before.tenant.space.log.start(0)).toBe(3)
  expect(await drain(await before.crash())).toEqual(numbers(13).slice(3))
})

it("messages that were sent before the count had ended do not count against the offline limit after a crash", async () => {
  thresholds.sessionsAtOnce = 0
  const before = await start({ offlineMax: 6 })
  publishCommands(before, numbers(4), 10)
  save(before)
  publish(before, "device", ["4", "5"])
  const uncounted = await before.crash()
  const client = uncounted.connect("device", { clean: false, properties: { ...persistent.properties, receiveMaximum: 1 } })
  uncounted.settle()
  expect([acknowledge(client), queuedCount(uncounted, "device")]).toEqual([["0"], 4])
  save(uncounted)
  const world = await uncounted.crash()
  await counted(world)
  publish(world, "device", ["6", "7"])
  expect(await drain(world)).toEqual(numbers(8).slice(1))
})

it("a session learns how many messages of its stored backlog retention has removed", async () => {
  const before = await start()
  publishCommands(before, numbers(3), 200)
  save(before)
  await Effect.runPromise(before.shard("__mqtt/0").trim(100))
  const world = await before.crash()
  expect([await drain(world), world.tenant.counters.droppedLost]).toEqual([["1", "2"], 1])
})

it("messages that take the offsets of lost records are not skipped", async () => {
  const before = await start()
  const emptyLog = before.shard("__mqtt/0").afterCrash(0)
  publishReadings(before, 200)
  save(before)
  before.shard("__mqtt/0").afterCrash = () => emptyLog
  const world = await before.crash()
  publishCommands(world, numbers(2), 200)
  expect(await drain(await world.crash())).toEqual(numbers(2))
})

/** Runs `lose`, and restarts with the log as it was before. */
const crashWithShorterLog = async (world: MqttWorld, lose: () => unknown): Promise<MqttWorld> => {
  const log = world.shard("__mqtt/0")
  const shorter = log.afterCrash(0)
  await lose()
  log.afterCrash = () => shorter
  return world.crash()
}

it.each([0, 10_000])("a second crash does not bring back a backlog that covers lost records (%i at once)", async (count) => {
  thresholds.sessionsAtOnce = count
  const before = await start()
  publishCommands(before, ["0"], 100)
  const world = await crashWithShorterLog(before, () => {
    publishCommands(before, ["lost"], 300)
    save(before)
  })
  publishReadings(world, 100)
  publishCommands(world, ["1"], 300)
  const again = await world.crash()
  await counted(again)
  expect(await drain(again)).toEqual(["0", "1"])
})

it.each([false, true])("a position and a subscription past the log's end skip nothing (second crash: %s)", async (crashes) => {
  const before = await start({}, ["back-end"])
  let world = await crashWithShorterLog(before, () => {
    publishReadings(before, 100)
    const client = before.connect("device", persistent)
    client.subscribe("device", { qos: 1 })
    client.cut()
  })
  publishCommands(world, numbers(2), 200)
  if (crashes) world = await world.crash()
  expect(await drain(world)).toEqual(numbers(2))
})

it("a message is not taken for the lost and cancelled one whose offset it has", async () => {
  const before = await start({}, ["device"])
  const world = await crashWithShorterLog(before, () => {
    publish(before, "device", ["lost"])
    const session = before.tenant.registry.get("device")
    session?.outbound.cancel(0, 0)
    session?.progressMoved()
    save(before)
  })
  publish(world, "device", ["0"])
  expect(await drain(world)).toEqual(["0"])
})

it("a session that is fitted to a shorter log keeps its unacknowledged messages", async () => {
  const before = await start()
  before.connect("device", persistent)
  publish(before, "device", ["0"])
  const world = await crashWithShorterLog(before, () => {
    publishCommands(before, ["lost"], 100)
    save(before)
  })
  publishCommands(world, ["1"], 200)
  expect(await drain(await world.crash())).toEqual(["0", "1"])
})

it("a dormant session that is newer than the checkpoint is fitted to a shorter log before new messages come", async () => {
  thresholds.sessionsAtOnce = 0
  const before = await start()
  publishCommands(before, ["0"], 100)
  save(before)
  const world = await crashWithShorterLog(before, () => {
    publishReadings(before, 300)
    const session = before.tenant.registry.get("device")
    if (session !== undefined) before.tenant.store.progressChanged(session)
    before.settle()
  })
  // Nothing that is written after the start survives.
  for (const shard of shardsOf(world, "__sessions")) shard.broken = true
  publishReadings(world, 100)
  publishCommands(world, ["1"], 300)
  expect(await drain(await world.crash())).toEqual(["0", "1"])
})

it("lost messages do not count against the offline limit", async () => {
  const before = await start({ offlineMax: 4 })
  publishCommands(before, numbers(2), 10)
  const world = await crashWithShorterLog(before, () => {
    publish(before, "device", ["lost", "lost"])
    save(before)
  })
  await counted(world)
  publish(world, "device", ["2", "3"])
  expect(await drain(world)).toEqual(numbers(4))
})

it("the checkpoint does not hide the backlog of a session whose newest records are lost", async () => {
  const clientIds = numbers(6)
  const before = await start({}, ["back-end", ...clientIds])
  const shard = before.shard("__sessions/1")
  const shorter = shard.afterCrash(0)
  for (const clientId of clientIds) publish(before, clientId, ["command"])
  publishReadings(before, 100)
  save(before)
  expect(shard.endOffset()).toBeGreaterThan(shorter.endOffset())
  shard.afterCrash = () => shorter
  const world = await before.crash()
  for (const clientId of clientIds) expect(await drain(world, clientId)).toEqual(["command"])
})

it.each([
  { hasBacklog: true, crashesAgain: false },
  { hasBacklog: true, crashesAgain: true },
  { hasBacklog: false, crashesAgain: false },
  { hasBacklog: false, crashesAgain: true }
])("a group skips no job that takes the offset of a lost record: %j", async ({ crashesAgain, hasBacklog }) => {
  const before = await start()
  subscribe(before, "worker", jobs)
  const kept = hasBacklog ? ["kept"] : []
  publishJobs(before, kept, 100)
  let world = await crashWithShorterLog(before, () => {
    publishReadings(before, 500)
    saveGroups(before)
  })
  world.shard("__groups/0").broken = true
  publishJobs(world, numbers(3), 200)
  if (crashesAgain) world = await world.crash()
  expect(await drainJobs(world)).toEqual([...kept, ...numbers(3)])
})

it("a job is not taken for the lost one that a worker had in flight at its offset", async () => {
  const before = await start({}, [])
  before.connect("worker", persistent).subscribe(jobs, { qos: 2 })
  const world = await crashWithShorterLog(before, () =>
    before.connect("publisher").publish("jobs", "lost", { qos: 2, messageId: 1 })
  )
  publish(world, "jobs", ["0"])
  const worker = world.connect("worker", persistent)
  world.settle()
  expect(acknowledge(worker)).toEqual(["0"])
})

it("a stop that writes all sessions leaves nothing to count, however little the log has grown for each", async () => {
  const clientIds = numbers(300)
  const before = await start({}, clientIds)
  for (const clientId of clientIds) publish(before, clientId, [reading, reading, reading])
  const stop = Effect.runFork(before.tenants.saveAll)
  await until(before, () => stop.pollUnsafe() !== undefined)
  const world = await before.crash()
  expect([await drain(world, "299"), queuedCount(world, "0")]).toEqual([[reading, reading, reading], 3])
  expect(recordsRead(world)).toBeLessThan(recordsPerMessageMax)
})

it("a session that is rebuilt in the middle of a broadcast stores that message", async () => {
  thresholds.sessionsAtOnce = 0
  const before = await start({}, ["back-end"])
  for (const clientId of ["device", ...numbers(4500)]) {
    const client = before.connect(clientId, persistent)
    client.subscribe(clientId === "device" ? "+" : "all", { qos: 1 })
    client.cut()
  }
  const world = await before.crash()
  const { registry, space } = world.tenant
  for (const clientId of numbers(4500)) registry.get(clientId)
  send(world.connect("publisher"), "all", "news")
  for (let turns = 0; space.log.routed(0) === 0 && turns < 10; turns++) {
    world.time.endTurn()
    for (const shard of world.shards) shard.commit()
  }
  expect([space.log.dispatched(0), registry.get("device")?.isBacklogMarked]).toEqual([0, true])
})

it("the list of waiting messages skips the gaps, and a cancelled message stays cancelled", async () => {
  const before = await start()
  publishCommands(before, numbers(3))
  save(before)
  const world = await before.crash()
  const waiting = world.tenant.registry.waitingFor("device")
  if (waiting === undefined) throw new Error("the device has no session")
  const first = await Effect.runPromise(waiting.list(2))
  const second = await Effect.runPromise(waiting.list(2, first.next))
  expect([...first.messages, ...second.messages].map(({ id }) => id)).toEqual(["0-0", "0-2001", "0-4002"])
  expect(recordsRead(world)).toBeLessThan(4 * recordsPerMessageMax)
  const cancel = Effect.flatMap(waiting.find("0-2001"), (found) => (found ? waiting.cancel(found) : Effect.die("it is gone")))
  const fiber = Effect.runFork(cancel)
  await until(world, () => fiber.pollUnsafe() !== undefined)
  const again = await world.crash()
  expect([queuedCount(again, "device"), await drain(again)]).toEqual([2, ["0", "2"]])
})

/** What a device must get, and what it has got. */
interface Device {
  readonly clientId: string
  client: WorldClient | undefined
  readonly owed: Set<string>
  readonly received: Set<string>
  /** The acknowledged messages of its second subscription, while it has one. */
  owedByExtra: Array<string> | undefined
}

it.each(numbers(24).map(Number))("crashes at random lose no message and keep the order (seed %i)", async (seed) => {
  const random = new SeededRandom(seed)
  let isFinalized = random.chance(0.7)
  const devices = numbers(4).map(
    (clientId): Device => ({ clientId, client: undefined, owed: new Set(), received: new Set(), owedByExtra: undefined })
  )
  const options = { sources: random.int(1, 3), feedQueueMax: random.pick([1, 4, 100]), isFinalized: () => isFinalized }
  let world = await start(options, ["back-end", ...numbers(4)])
  subscribe(world, "worker", jobs)
  const [owedJobs, doneJobs] = [new Set<string>(), new Set<string>()]
  const connecting = { clean: false, properties: { ...persistent.properties, receiveMaximum: 2 } }
  let sentCount = 0
  const receive = ({ client, received }: Device) => {
    for (const payload of client === undefined ? [] : acknowledge(client)) received.add(payload)
  }
  const command = (device: Device) => {
    const payload = `own ${sentCount++}`
    publish(world, device.clientId, [payload])
    device.owed.add(payload)
  }
  const broadcast = () => {
    const payload = `extra ${sentCount++}`
    publish(world, "extra", [payload])
    for (const { owedByExtra } of devices) owedByExtra?.push(payload)
  }
  const job = () => {
    const payload = `job ${sentCount++}`
    publish(world, "jobs", [payload])
    owedJobs.add(payload)
  }
  const work = () => {
    const worker = world.connect("worker", connecting)
    world.settle()
    for (const payload of acknowledge(worker)) doneJobs.add(payload)
    worker.cut()
  }
  const toggleConnection = (device: Device) => {
    device.client?.cut()
    device.client = device.client === undefined ? world.connect(device.clientId, connecting) : undefined
  }
  const toggleSubscription = (device: Device) => {
    const { client, owedByExtra } = device
    if (client === undefined) return
    if (owedByExtra !== undefined) client.send({ cmd: "unsubscribe", messageId: 9, unsubscriptions: ["extra"] })
    else client.send({ cmd: "subscribe", messageId: 9, subscriptions: [{ topic: "extra", qos: 1 }] })
    world.settle()
    device.owedByExtra = owedByExtra === undefined ? [] : undefined
  }
  /** Only some of the writes that are under way become durable. */
  const crash = async () => {
    if (random.chance(0.7)) world.save()
    for (let left = random.int(0, 6); left > 0; left--) {
      world.time.endTurn()
      for (const shard of world.shards) if (random.chance(0.6)) shard.commit(1)
    }
    for (const device of devices) device.client = undefined
    thresholds.sessionsAtOnce = random.pick([0, 10_000])
    world = await world.crash(random.int(0, 1))
  }
  const actions: ReadonlyArray<readonly [number, (device: Device) => unknown]> = [
    [6, command],
    [2, broadcast],
    [3, job],
    [1, work],
    [3, () => publishReadings(world, random.pick([5, 70, 300]))],
    [2, toggleConnection],
    [1, toggleSubscription],
    [3, receive],
    [2, () => world.save()],
    [2, () => world.advance(random.pick([2, 600]))],
    [1, () => Effect.runPromise(world.tenant.space.maintain)],
    [0.5, () => world.tenant.registry.clear("back-end")],
    [0.2, () => (isFinalized = true)],
    [1.5, crash]
  ]
  for (let step = 0; step < 200; step++) {
    await random.weighted(actions)(random.pick(devices))
    await nextTurn()
  }
  await crash()
  await counted(world)
  for (const payload of await drainJobs(world)) doneJobs.add(payload)
  expect(doneJobs).toEqual(owedJobs)
  for (const { clientId, owed, owedByExtra = [], received } of devices) {
    for (const payload of await drain(world, clientId)) received.add(payload)
    expect([...received].filter((payload) => payload.startsWith("own"))).toEqual([...owed])
    expect(owedByExtra.filter((payload) => !received.has(payload))).toEqual([])
  }
})
