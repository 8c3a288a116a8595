/**
 * Calls between a coordinator and a partition that arrive late, and a coordinator whose log fails.
 */
import type { Confirmed } from "@effectmq/cluster/ownership/Ownership"
import { StorageError } from "@effectmq/storage/StorageError"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { expect, it, onTestFinished, vi } from "vitest"
import { CoordinatorLog } from "../src/groups/CoordinatorLog.js"
import type { Command } from "../src/transactions/core/decide.js"
import { TransactionFence } from "../src/transactions/core/TransactionFence.js"
import { type Reply, TransactionCoordinator } from "../src/transactions/TransactionCoordinator.js"
import { defaultTransactionOptions } from "../src/options/TransactionOptions.js"

it("the fence stops a write after its marker, and a marker after the next transaction's write", () => {
  const fence = new TransactionFence()
  expect([fence.admitsWrite(1, 5), fence.admitsWrite(1, 5), fence.admitsMarker(1, 5), fence.admitsMarker(1, 5)]).not.toContain(
    false
  )
  expect([fence.admitsWrite(1, 5), fence.admitsWrite(2, 5)]).toEqual([false, true])
  expect([fence.admitsWrite(1, 6), fence.admitsMarker(1, 5), fence.admitsMarker(1, 6)]).toEqual([true, false, true])
})

const coordinating = () => {
  const [shard, time] = [new ManualShard(), new ManualTime()]
  const proofs: Array<Confirmed> = []
  const deliveries: Array<() => void> = []
  const coordinator = new TransactionCoordinator(new CoordinatorLog(shard, time), {
    memory: noBudget.of.transactions,
    time,
    ownership: { confirm: (done) => void proofs.push(done) },
    options: () => defaultTransactionOptions,
    newProducerId: (done) => done(1),
    deliver: (_id, _prepared, done) => void deliveries.push(done),
    timedOut: () => {}
  })
  coordinator.start()
  const store = (isStored = true) => {
    time.endTick()
    if (isStored) shard.commit()
    else shard.fail()
    for (const done of proofs.splice(0))
      done(isStored ? undefined : new StorageError({ reason: "not-owner", message: "cut off" }))
  }
  const submit = (command: Command, isStored = true) => {
    const replies: Array<Reply> = []
    coordinator.submit("a", command, -1, (reply) => replies.push(reply))
    store(isStored)
    return replies.map((reply) => (typeof reply === "string" ? reply : reply.phase))
  }
  submit({ kind: "init", timeoutMs: 60_000, producer: undefined })
  return { coordinator, deliveries, store, submit, time }
}

const producer = { producerId: 1, producerEpoch: 0 }
const adding = (count: number): Command => ({
  kind: "add",
  producer,
  participants: Array.from({ length: count }, (_, partition) => ({ topic: "orders", partition }))
})

it("delivers an outcome only once it is stored, and again if its completion is not", () => {
  const { coordinator, deliveries, store, submit, time } = coordinating()
  const commit: Command = { kind: "end", producer, isCommit: true, protocol: 2 }
  expect([submit(adding(1)), submit(commit, false), deliveries.length]).toEqual([["Ongoing"], ["coordinatorNotAvailable"], 0])
  expect([submit(commit), deliveries.length]).toEqual([["PrepareCommit"], 1])
  deliveries[0]()
  store(false)
  time.advance(1000)
  deliveries[1]()
  store()
  expect(coordinator.get("a")?.phase).toBe("CompleteCommit")
})

it("takes 20,000 partitions in a transaction, and refuses far more", () => {
  const { submit } = coordinating()
  expect([submit(adding(20_000)), submit(adding(40_000))]).toEqual([["Ongoing"], ["policyViolation"]])
})

it("gives no final answer while its ownership is not confirmed, because a successor may have a newer state", () => {
  const { coordinator, deliveries, store, submit } = coordinating()
  const commit: Command = { kind: "end", producer, isCommit: true, protocol: 1 }
  submit(adding(1))
  submit(commit)
  deliveries[0]()
  store()
  const finals: ReadonlyArray<Command> = [
    commit,
    { ...commit, isCommit: false },
    { ...commit, producer: { producerId: 1, producerEpoch: 1 } },
    { ...commit, producer: { producerId: 2, producerEpoch: 0 } }
  ]
  const before = coordinator.get("a")
  expect(finals.flatMap((command) => submit(command, false))).toEqual(finals.map(() => "coordinatorNotAvailable"))
  expect(finals.flatMap((command) => submit(command))).toEqual([
    "CompleteCommit",
    "invalidTxnState",
    "producerFenced",
    "invalidProducerIdMapping"
  ])
  expect(coordinator.get("a")).toBe(before)
})

it("delivers a stored outcome while refusals keep rewriting the state", () => {
  const { coordinator, deliveries, store, submit } = coordinating()
  const fenced: Command = { kind: "end", producer: { producerId: 1, producerEpoch: 9 }, isCommit: true, protocol: 1 }
  submit(adding(1))
  coordinator.submit("a", { ...fenced, producer }, -1, () => {})
  coordinator.submit("a", fenced, -1, () => {})
  // This reply comes while the last rewrite is still outstanding.
  const seen: Array<number> = []
  coordinator.submit("a", fenced, -1, () => seen.push(deliveries.length))
  coordinator.submit("a", fenced, -1, () => {})
  store()
  expect([seen, deliveries.length]).toEqual([[1], 1])
})

/** Each of so many ids has been initialised. Every look at the clock of the steps takes a millisecond. */
const withManyIds = (count: number) => {
  const world = coordinating()
  const ids = Array.from({ length: count }, (_, at) => `id${at}`)
  const submit = (id: string, command: Command) => world.coordinator.submit(id, command, -1, () => {})
  for (const id of ids) submit(id, { kind: "init", timeoutMs: 60_000, producer: undefined })
  world.store()
  let nowMs = 0
  const slowMachine = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  onTestFinished(() => slowMachine.mockRestore())
  const stored = () => {
    world.store()
    return [...world.coordinator.all()]
  }
  return { ...world, ids, stored, submit }
}

it("expires many ids in steps, and keeps one that is used between two steps", async () => {
  const { stored, submit, time } = withManyIds(3000)
  time.setClock(defaultTransactionOptions.idRetentionMs)
  time.advance(1000)
  expect(stored().length).toBeGreaterThan(1000)
  submit("id2999", { kind: "init", timeoutMs: 60_000, producer: undefined })
  await expect.poll(() => stored().map(([id]) => id)).toEqual(["id2999"])
})

it("times many transactions out in steps, and spares one that is committed between two steps", async () => {
  const { ids, stored, submit, time } = withManyIds(200)
  const countOf = (wanted: string) => stored().filter(([, { phase }]) => phase === wanted).length
  for (const id of ids) submit(id, adding(1))
  expect(countOf("Ongoing")).toBe(200)
  time.setClock(60_000)
  time.advance(1000)
  expect(countOf("Ongoing")).toBeGreaterThan(100)
  submit("id199", { kind: "end", producer, isCommit: true, protocol: 2 })
  await expect.poll(() => [countOf("PrepareAbort"), countOf("PrepareCommit")]).toEqual([199, 1])
})

it("writes nothing more once it is closed in the middle of a sweep", async () => {
  const { coordinator, stored, time } = withManyIds(3000)
  time.setClock(defaultTransactionOptions.idRetentionMs)
  time.advance(1000)
  stored()
  coordinator.close()
  await new Promise(setImmediate)
  time.advance(120_000)
  expect(time.pending).toBe(0)
})
