/**
 * The proofs and the lease of a group's owner, on a node that is cut off or paused.
 */
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { Doubt, observeMs } from "../src/ownership/core/Doubt.js"
import { GroupOwnership } from "../src/ownership/GroupOwnership.js"

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "performance"] }))
afterEach(() => void vi.useRealTimers())

const make = (hasOneReplica = false) => {
  type Answer = (isProven: boolean) => void
  const node = {
    isCutOff: false,
    mayBeFenced: false,
    isLost: false,
    wakes: 0,
    replicas: [] as Array<Answer>,
    metadata: [] as Array<Answer>
  }
  const doubt = new Doubt(performance.now())
  const observe = () => doubt.observe(performance.now(), node.isCutOff, node.mayBeFenced)
  const ownership = new GroupOwnership(
    {
      groupId: 1,
      hasOneReplica: () => hasOneReplica,
      isLost: () => node.isLost,
      askReplicas: () => new Promise((resolve) => node.replicas.push(resolve))
    },
    { doubt, observe, catchUp: () => new Promise((resolve) => node.metadata.push(resolve)) }
  )
  const settle = () => vi.advanceTimersByTimeAsync(0)
  const pass = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += observeMs) {
      await vi.advanceTimersByTimeAsync(observeMs)
      observe()
    }
  }
  const answer = async (asked: Array<Answer>, isProven: boolean) => {
    await settle()
    expect(asked).toHaveLength(1)
    asked.shift()?.(isProven)
    await settle()
  }
  const outcomes: Array<string> = []
  const confirm = () => ownership.confirm((error) => outcomes.push(error?.reason ?? "owner"))
  const waiter = { wake: () => void node.wakes++ }
  return { answer, confirm, node, outcomes, ownership, pass, settle, waiter }
}

it("callers share a proof, but never one that has already begun", async () => {
  const { answer, confirm, node, outcomes, settle } = make()
  confirm()
  confirm()
  await settle()
  confirm()
  await answer(node.replicas, true)
  expect(outcomes).toEqual(["owner", "owner"])
  await answer(node.replicas, true)
  expect([outcomes.length, node.metadata]).toEqual([3, []])
})

it.each([
  [true, false, "owner"],
  [false, false, "not-owner"],
  [true, true, "not-owner"]
])("without the replicas, the metadata decide: read %s, group lost %s", async (isRead, isLost, outcome) => {
  const { answer, confirm, node, outcomes } = make()
  confirm()
  await answer(node.replicas, false)
  node.isLost = isLost
  await answer(node.metadata, isRead)
  expect(outcomes).toEqual([outcome])
})

it("a node that hears its leader delivers without a proof", async () => {
  const { node, ownership, pass, waiter } = make()
  await pass(5000)
  expect([ownership.allows(waiter), ownership.hasCaughtUp(waiter), ownership.isInDoubt()]).toEqual([true, true, false])
  await pass(250)
  expect([node.replicas, node.metadata]).toEqual([[], []])
})

it("a node that is cut off delivers only just after a proof", async () => {
  const { answer, node, ownership, pass, waiter } = make()
  node.isCutOff = true
  await pass(500)
  expect(ownership.allows(waiter)).toBe(false)
  await answer(node.replicas, false)
  await answer(node.metadata, false)
  await pass(250)
  expect([node.wakes, ownership.allows(waiter)]).toEqual([1, false])
  await answer(node.replicas, true)
  expect([node.wakes, ownership.allows(waiter)]).toEqual([2, true])
  await pass(250)
  expect(ownership.allows(waiter)).toBe(false)
})

it("a late proof allows no delivery, but a group that is only slow still delivers", async () => {
  const { answer, node, ownership, pass, waiter } = make()
  node.isCutOff = true
  await pass(500)
  ownership.allows(waiter)
  await pass(5000)
  await answer(node.replicas, true)
  expect([node.wakes, ownership.allows(waiter)]).toEqual([0, false])
  await pass(5000)
  await answer(node.replicas, true)
  expect([node.wakes, ownership.allows(waiter)]).toEqual([1, true])
})

it("after a pause, a node is in doubt until the news of a failover has had time to arrive", async () => {
  const { ownership, pass, waiter } = make()
  vi.advanceTimersByTime(10_000)
  expect(ownership.allows(waiter)).toBe(false)
  await pass(750)
  expect(ownership.isInDoubt()).toBe(true)
  await pass(500)
  expect([ownership.isInDoubt(), ownership.allows(waiter)]).toEqual([false, true])
})

it("a read of the metadata that began before a further pause does not count as catching up", async () => {
  const { answer, node, ownership, settle, waiter } = make()
  vi.advanceTimersByTime(10_000)
  expect(ownership.hasCaughtUp(waiter)).toBe(false)
  await settle()
  vi.advanceTimersByTime(10_000)
  await answer(node.metadata, true)
  expect(ownership.hasCaughtUp(waiter)).toBe(false)
  await answer(node.metadata, true)
  expect([node.wakes, ownership.hasCaughtUp(waiter)]).toEqual([2, true])
})

it("a node whose heartbeats go unanswered delivers and takes publishes only as long as its replicas confirm it", async () => {
  const { answer, node, ownership, pass, waiter } = make()
  const state = () => [ownership.allows(waiter), ownership.hasCaughtUp(waiter)]
  node.mayBeFenced = true
  await pass(250)
  expect([ownership.isInDoubt(), ...state()]).toEqual([true, false, false])
  await answer(node.replicas, true)
  expect(state()).toEqual([true, true])
  await pass(500)
  expect(state()).toEqual([false, false])
  node.mayBeFenced = false
  await pass(1250)
  expect([ownership.isInDoubt(), ...state()]).toEqual([false, true, true])
})

it("with one replica and unanswered heartbeats, a group takes publishes only just after a read of the metadata", async () => {
  const { answer, node, ownership, pass, waiter } = make(true)
  node.mayBeFenced = true
  await pass(250)
  expect(ownership.hasCaughtUp(waiter)).toBe(false)
  await answer(node.metadata, true)
  expect([node.wakes, ownership.hasCaughtUp(waiter)]).toEqual([1, true])
  await pass(500)
  expect([ownership.hasCaughtUp(waiter), node.replicas]).toEqual([false, []])
})
