/**
 * Leases under random commands, beside a model that keeps the state of every record.
 */
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { expect, it } from "vitest"
import { type DeliveredRun, Leases } from "../src/core/Leases.js"

interface Modelled {
  deliveries: number
  isSettled: boolean
  lease?: { readonly holder: string; readonly dueMs: number } | undefined
}

const limits = { deliveryCountMax: 4, outstandingMax: 12 }
const outcomes = ["settle", "settle", "release", "renew"] as const

it.each(Array.from({ length: 30 }, (_, seed) => seed))("every record is settled once, within its limits: seed %i", (seed) => {
  const random = new SeededRandom(seed)
  const below = (bound: number) => Math.floor(random.next() * bound)
  // A settled record at the start is a gap in the log.
  const records = Array.from({ length: 150 }, (): Modelled => ({ deliveries: 0, isSettled: below(8) === 0 }))
  const isGap = records.map(({ isSettled }) => isSettled)
  let leases = new Leases({ end: 0, runs: [] }, limits)
  let nowMs = 0
  const giveBack = (record: Modelled) => {
    record.lease = undefined
    record.isSettled = record.deliveries >= limits.deliveryCountMax
  }

  for (let step = 0; records.some(({ isSettled }) => !isSettled); step++) {
    expect(step).toBeLessThan(20_000)
    const lease = { holder: `h${below(3)}`, dueMs: nowMs + 100 }
    const choice = below(40)
    const from = leases.nextOffset()
    if (choice < 12 && from !== undefined && from < records.length) {
      const runs: Array<DeliveredRun> = []
      const firstFree = records.findIndex((record) => !record.isSettled && record.lease === undefined)
      for (let offset = from; offset < Math.min(from + 6, records.length); offset++) {
        if (isGap[offset]) leases.skip(offset, offset + 1)
        else leases.acquire(offset, offset + 1, 1, lease, runs)
      }
      if (runs.length > 0) expect(runs[0]?.from).toBe(firstFree)
      for (const { deliveryCount, from, to } of runs) {
        for (const record of records.slice(from, to)) {
          expect([record.isSettled, record.lease, record.deliveries + 1]).toEqual([false, undefined, deliveryCount])
          Object.assign(record, { lease, deliveries: deliveryCount })
        }
      }
    } else if (choice < 36) {
      const lowest = records.findIndex(({ isSettled }) => !isSettled)
      const first = lowest + below(14)
      const [to, outcome] = [first + 1 + below(2), outcomes[below(4)] ?? "settle"]
      const named = records.slice(first, to)
      const isHeld = to <= records.length && named.every((record) => record.lease?.holder === lease.holder)
      expect(leases.apply(lease, [{ from: first, to, outcome }])).toBe(isHeld)
      for (const record of isHeld ? named : []) {
        if (outcome === "release") giveBack(record)
        else Object.assign(record, outcome === "renew" ? { lease } : { lease: undefined, isSettled: true })
      }
    } else if (choice < 38) {
      nowMs += below(80)
      leases.expire(nowMs)
      for (const record of records) if (record.lease !== undefined && record.lease.dueMs <= nowMs) giveBack(record)
    } else if (choice === 38) {
      leases.releaseAll(lease.holder)
      for (const record of records) if (record.lease?.holder === lease.holder) giveBack(record)
    } else {
      leases = new Leases(leases.state(), limits)
      for (const record of records)
        if (record.lease !== undefined) Object.assign(record, { lease: undefined, deliveries: record.deliveries - 1 })
    }
    expect(leases.outstandingCount).toBeLessThanOrEqual(limits.outstandingMax)
  }
  expect(leases.state().runs).toEqual([])
})

it("a record that kills every consumer takes no others with it", () => {
  const leases = new Leases({ end: 0, runs: [] }, limits)
  const lease = { holder: "h", dueMs: 1 }
  while (leases.nextOffset() !== 10) {
    const runs: Array<DeliveredRun> = []
    leases.acquire(0, 10, 10, lease, runs)
    if (runs.some(({ from, to }) => from <= 5 && to > 5)) leases.releaseAll("h")
    else
      leases.apply(
        lease,
        runs.map((run) => ({ ...run, outcome: "settle" }))
      )
  }
  expect(leases.droppedCount).toBe(1)
})
