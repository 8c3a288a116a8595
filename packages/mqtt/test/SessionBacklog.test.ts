/** Many changed sessions are written in rounds of limited size, and everything that waits for them waits for the right round. */
import type { MessageLog } from "@effectmq/messaging/log/MessageLog"
import { batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { expect, it, vi } from "vitest"
import type { Session } from "../src/sessions/core/Session.js"
import { checkpointKey, headerKey } from "../src/sessions/core/SessionRecords.js"
import { TenantSessionStore } from "../src/SessionStore.js"
import { full, manualRounds } from "./support/manualRounds.js"

const clientIds = Array.from({ length: 20_000 }, (_, at) => `c${at}`)

const setUp = async (shardCount = 1) => {
  const { appends, begin, session: sessionOf, shard, time, world } = await manualRounds(1024 * 1024)
  const store = new TenantSessionStore(new Array(shardCount).fill(shard), time, [0])
  const stored = new Map<string, Buffer | undefined>()
  const opened: Array<string> = []
  /** Writes one round of each shard, and returns its keys. */
  const round = (error?: StorageError) => {
    begin()
    const keys: Array<string> = []
    for (const { batch, done } of appends.splice(0)) {
      forEachRecord(batch, ({ key, value }) => {
        keys.push(String(key))
        if (error === undefined) stored.set(String(key), value)
      })
      done(error, 0)
    }
    return keys
  }
  const drain = () => {
    const rounds: Array<ReadonlyArray<string>> = []
    for (let keys = round(); keys.length > 0; keys = round()) rounds.push(keys)
    return rounds
  }
  const session = (clientId: string, more?: Partial<Session>) =>
    sessionOf(clientId, { openGates: () => void opened.push(clientId), ...more })
  const changeAll = () => {
    for (const clientId of clientIds) store.headerChanged(session(clientId))
  }
  return { appends, begin, changeAll, drain, opened, round, session, store, stored, time, world }
}

it.each([1, 16])("limits each turn of %i shards, also on a full disk, and opens every gate once", async (shardCount) => {
  const { changeAll, drain, opened, round, store, stored } = await setUp(shardCount)
  changeAll()
  for (const clientId of clientIds) store.willChanged(clientId, `will of ${clientId}`, undefined)
  const refused = [round(full), round(full)]
  expect(opened).toEqual([])
  expect(Math.max(...[...refused, ...drain()].map(({ length }) => length))).toBeLessThanOrEqual(8000)
  expect([stored.size, opened.sort()]).toEqual([2 * clientIds.length, [...clientIds].sort()])
})

it("begins with small rounds, because their code is not optimized yet", async () => {
  const { changeAll, drain } = await setUp()
  changeAll()
  expect(drain().map(({ length }) => length)).toEqual([1000, 2000, 4000, 8000, 5000])
})

it("encodes a full round over several turns, without waiting for the disk", async () => {
  const { appends, changeAll, drain, time } = await setUp()
  changeAll()
  drain()
  changeAll()
  const counts = Array.from({ length: 5 }, () => {
    time.endTurn()
    return appends.splice(0).reduce((sum, { batch }) => sum + batchRecordCount(batch), 0)
  })
  expect(counts).toEqual([2000, 2000, 2000, 2000, 0])
})

/** Clients that wait behind the whole backlog. The last one is connected, but waits for nothing. */
const behindBacklog = async () => {
  const { changeAll, session, store, ...rest } = await setUp()
  const failed: Array<string> = []
  changeAll()
  const connect = (clientId: string, more?: Partial<Session>) =>
    store.headerChanged(session(clientId, { client: {} as never, storageFailed: () => void failed.push(clientId), ...more }))
  const waiting = Array.from({ length: 2500 }, (_, at) => `waiting${at}`)
  for (const clientId of waiting) connect(clientId)
  connect("idle", { takeGates: () => [] })
  return { ...rest, failed, waiting }
}

it("a refusal that does not last disconnects no client of the backlog", async () => {
  const { drain, failed, round, time } = await behindBacklog()
  for (const error of [full, undefined, full]) {
    round(error)
    time.endTick()
  }
  drain()
  expect(failed).toEqual([])
})

it("a second refusal reaches the clients that wait behind the backlog, in steps and before the next round", async () => {
  const { drain, failed, opened, round, time, waiting } = await behindBacklog()
  round(full)
  round(full)
  time.endTurn()
  expect(failed.length).toBeLessThanOrEqual(1000)
  time.endTick()
  expect(failed).toEqual(waiting)
  drain()
  expect(opened.filter((clientId) => clientId.startsWith("waiting"))).toEqual(waiting)
})

it("a batch that is too large disconnects no client of the backlog", async () => {
  const { failed, round, time } = await behindBacklog()
  const tooLarge = new StorageError({ reason: "too-large", message: "the batch is too large" })
  round(tooLarge)
  round(tooLarge)
  time.endTick()
  expect(failed).toEqual([])
})

it("writes a client's will, ended session and next session in one round, however many changes came between them", async () => {
  const { changeAll, round, session, store, stored } = await setUp()
  store.willChanged("device", "will", undefined)
  changeAll()
  store.ended(session("device"), [])
  store.headerChanged(session("device"))
  const keys = round().filter((key) => key === "will" || key === headerKey("device"))
  expect(keys).toEqual(["will", headerKey("device"), headerKey("device")])
  expect(stored.get(headerKey("device"))).toBeDefined()
})

it("writes the checkpoint only after the whole backlog, including a round that was under way and is refused", async () => {
  const { begin, changeAll, drain, round, store } = await setUp()
  changeAll()
  begin()
  store.save({ sourceCount: 1, told: () => 5 } as unknown as MessageLog)
  round(full)
  const rounds = drain()
  expect([rounds.pop(), rounds.flat().length]).toEqual([[checkpointKey], clientIds.length])
})

it("a waiter does not wait for changes that keep coming, nor for the rest of the backlog after a failure", async () => {
  const { changeAll, drain, round, session, store } = await setUp()
  const [written, failed] = [vi.fn(), vi.fn()]
  // The rounds reach their full size.
  changeAll()
  drain()
  changeAll()
  store.whenWritten("device", written)
  for (let turn = 0; turn < 3; turn++) {
    expect(written).not.toHaveBeenCalled()
    round()
    for (const clientId of clientIds.slice(10_000)) store.headerChanged(session(`${turn}${clientId}`))
  }
  store.whenWritten("device", failed)
  round(full)
  expect([written.mock.calls.length, failed.mock.calls.length]).toEqual([1, 1])
})

it("a stop writes the whole backlog within its time limit, although each round takes a second", async () => {
  const { round, session, store, stored, world } = await setUp()
  Object.assign(world.tenant, { store })
  const manyIds = Array.from({ length: 60_000 }, (_, at) => `c${at}`)
  for (const clientId of manyIds) store.headerChanged(session(clientId))
  const sizes: Array<number> = []
  await Effect.gen(function* () {
    const saving = yield* Effect.forkChild(Effect.uninterruptible(world.tenants.saveAll), { startImmediately: true })
    yield* TestClock.adjust("500 millis")
    while (saving.pollUnsafe() === undefined) {
      sizes.push(round().length)
      yield* TestClock.adjust("1 second")
    }
    yield* Fiber.join(saving)
  }).pipe(Effect.provide(TestClock.layer()), Effect.runPromise)
  const unwritten = manyIds.filter((clientId) => !stored.has(headerKey(clientId)))
  expect([unwritten.length, sizes.slice(0, 2)]).toEqual([0, [1000, 2000]])
})

it("the unlimited round of a stop is encoded over several turns, and its waiter is told after the last part", async () => {
  const { appends, changeAll, store, time } = await setUp()
  const written = vi.fn()
  changeAll()
  store.liftRoundLimit()
  store.whenWritten("device", written)
  const sizes: Array<number> = []
  for (let turn = 0; turn < 11; turn++) {
    expect(written).not.toHaveBeenCalled()
    time.endTurn()
    sizes.push(appends.reduce((count, { batch }) => count + batchRecordCount(batch), 0))
    if (turn === 0) for (const { done } of appends.splice(0)) done(undefined, 0)
  }
  expect([sizes, written.mock.calls.length]).toEqual([
    [1000, 2000, 4000, 6000, 8000, 10_000, 12_000, 14_000, 16_000, 18_000, 19_000],
    0
  ])
  for (const { done } of appends.splice(0)) done(undefined, 0)
  expect(written).toHaveBeenCalledOnce()
})

it("that round writes no client twice, so a refused end cannot delete the client's next session", async () => {
  const { appends, changeAll, round, session, store, stored, time } = await setUp()
  store.ended(session("device"), [])
  changeAll()
  store.liftRoundLimit()
  time.endTurn()
  const first = appends.splice(0)
  store.headerChanged(session("device"))
  expect(round()).not.toContain(headerKey("device"))
  for (const { done } of first) done(full, 0)
  round()
  expect([stored.get(headerKey("device")) !== undefined, clientIds.every((id) => stored.has(headerKey(id)))]).toEqual([
    true,
    true
  ])
})

it("a stop whose time is up still gives the rest of that round to the shard", async () => {
  const { appends, changeAll, store, time, world } = await setUp()
  Object.assign(world.tenant, { store })
  changeAll()
  await Effect.gen(function* () {
    const saving = yield* Effect.forkChild(Effect.uninterruptible(world.tenants.saveAll), { startImmediately: true })
    yield* TestClock.adjust("3 seconds")
    time.endTurn()
    yield* TestClock.adjust("3 seconds")
    expect(saving.pollUnsafe()).toBeUndefined()
    time.endTick()
    yield* Fiber.join(saving)
  }).pipe(Effect.provide(TestClock.layer()), Effect.runPromise)
  // The stop also saves the progress of the world's own session.
  expect(appends.reduce((count, { batch }) => count + batchRecordCount(batch), 0)).toBe(clientIds.length + 1)
})
