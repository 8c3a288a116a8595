import { setImmediate as nextTurn } from "node:timers/promises"
import { expect, it } from "vitest"
import { type CallKind, ThreadPool } from "../src/scheduler/ThreadPool.js"

/** Each call runs until the test ends it. */
const poolWith = (threads: number, kinds: ReadonlyArray<CallKind>) => {
  const pool = new ThreadPool(threads)
  const running: Array<{ readonly kind: CallKind; readonly end: () => void }> = []
  for (const kind of kinds) void pool.run(kind, () => new Promise<void>((end) => running.push({ kind, end })))
  const endNewest = async () => {
    running.pop()?.end()
    await nextTurn()
  }
  return { endNewest, runningKinds: () => running.map(({ kind }) => kind) }
}

const many = (...kinds: ReadonlyArray<CallKind>) => kinds.flatMap((kind) => Array<CallKind>(20).fill(kind))

it.each([
  [1, 1],
  [3, 2],
  [4, 3],
  [16, 12]
])("of %i threads, long calls of all kinds occupy %i", async (threads, occupied) => {
  const { endNewest, runningKinds } = poolWith(threads, many("read", "hash", "compression", "lookup"))
  expect(runningKinds()).toHaveLength(occupied)
  await endNewest()
  expect(runningKinds()).toHaveLength(occupied)
})

it.each([
  ["read", "hash", "compression"],
  ["hash", "read", "lookup"]
] as const)("while calls of the kind %s hang, %s and %s take turns", async (hanging, first, second) => {
  const { endNewest, runningKinds } = poolWith(4, many(hanging, first, second))
  for (const kind of [first, first, second, first, second]) {
    expect(runningKinds()).toEqual([hanging, hanging, kind])
    await endNewest()
  }
})

it("lookups that hang occupy a third of a larger pool", () => {
  expect(poolWith(12, many("lookup")).runningKinds()).toHaveLength(4)
  expect(poolWith(6, many("lookup", "read")).runningKinds()).toEqual(["lookup", "lookup", "read", "read"])
})

it("frees the thread of a call that throws or rejects", async () => {
  const pool = new ThreadPool(1)
  const error = new Error("failed")
  const throwing = () => {
    throw error
  }
  const calls = [throwing, () => Promise.reject(error), async () => "done"].map((call) => pool.run("read", call))
  expect(await Promise.allSettled(calls)).toMatchObject([{ reason: error }, { reason: error }, { value: "done" }])
})
