import { expect, it } from "vitest"
import { ConnectionChanges } from "../src/connections/ConnectionChanges.js"
import { slowClock } from "./slowClock.js"

/** Lets the event loop turn until the count has reached the total. Returns the most that one turn has added. */
const mostInOneTurn = async (count: () => number, total: number) => {
  let most = count()
  for (let turns = 0; count() < total && turns < total; turns++) {
    const before = count()
    await new Promise(setImmediate)
    most = Math.max(most, count() - before)
  }
  await new Promise(setImmediate)
  expect(count()).toBe(total)
  return most
}

class Client {
  reviews = 0
  alarms = 0
  readonly reviewsAtResume: Array<number> = []
  constructor(public opened: { readonly host: object } | undefined) {}
  reviewRights(): void {
    this.reviews++
  }
  followAlarm(): void {
    this.alarms++
  }
  resumeStalled(): void {
    this.reviewsAtResume.push(this.reviews)
  }
  onShutdown(): void {
    this.opened = undefined
  }
}

const withClients = () => {
  const host = {}
  const [stranger, last] = [new Client({ host: {} }), new Client({ host })]
  const clients = [...Array.from({ length: 198 }, () => new Client({ host })), stranger, last]
  slowClock()
  return { changes: new ConnectionChanges(clients), clients, host, last, stranger }
}

it("a virtual host that leaves stops serving at once, and its connections end in steps", async () => {
  const { changes, clients, host, last, stranger } = withClients()
  const endedCount = () => clients.filter(({ opened }) => opened === undefined).length
  const endedAtLast = new Promise((resolve) => changes.leave(new Set([host]), () => resolve(endedCount())))
  expect([changes.holdsDeliveries(last), changes.holdsDeliveries(stranger)]).toEqual([true, false])
  changes.catchUp(last)
  expect(last.opened).toBeUndefined()
  expect(await mostInOneTurn(endedCount, 199)).toBeLessThan(50)
  expect([await endedAtLast, changes.hasLostHost(new Client({ host }))]).toEqual([199, false])
})

it("rights are reviewed in steps, before a connection's next frame, and once for many changes", async () => {
  const { changes, clients, last } = withClients()
  const reviewCount = () => clients.reduce((sum, { reviews }) => sum + reviews, 0)
  changes.rightsChanged()
  const reviewedTwice = reviewCount()
  for (let count = 0; count < 100; count++) changes.rightsChanged()
  changes.catchUp(last)
  expect(last.reviews).toBe(1)
  expect(await mostInOneTurn(reviewCount, clients.length + reviewedTwice)).toBeLessThan(50)
})

it("a delivery waits for the review of the connection's rights, but not for its step", async () => {
  const { changes, clients, last, stranger } = withClients()
  changes.rightsChanged()
  expect([changes.holdsDeliveries(last), changes.holdsDeliveries(last), last.reviews]).toEqual([true, true, 0])
  await Promise.resolve()
  expect([last.reviewsAtResume, changes.holdsDeliveries(last), stranger.reviews]).toEqual([[1], false, 0])
  await mostInOneTurn(() => clients.filter(({ reviews }) => reviews === 1).length, clients.length)
})

it("an alarm reaches the connections in steps, and each before its next frame", async () => {
  const { changes, clients, last } = withClients()
  changes.alarmChanged()
  changes.catchUp(last)
  expect(last.alarms).toBe(1)
  expect(await mostInOneTurn(() => clients.filter(({ alarms }) => alarms === 1).length, clients.length)).toBeLessThan(50)
})
