import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { expect, it, onTestFinished } from "vitest"
import { RouteBatches } from "../src/cluster/core/RouteBatches.js"
import { eventually, PeerCluster } from "./support/PeerCluster.js"

const roundTripMs = 2

/** A group whose announcements are confirmed after one round trip. It records how long each subscription has waited for its SUBACK. */
const makeGroup = (processCount: number) => {
  const time = new ManualTime(0)
  const group = { announcements: 0, waitedMs: [] as Array<number> }
  const changes: Array<() => void> = []
  let [unconfirmed, waiting] = [0, 0]
  const offer = () => {
    if (changes.length > 0) batches.offer(unconfirmed === 0)
  }
  const send = () => {
    const answers = changes.splice(0)
    batches.sent()
    group.announcements++
    unconfirmed++
    time.after(roundTripMs, () => {
      unconfirmed--
      for (const answer of answers) answer()
      offer()
    })
  }
  const batches: RouteBatches = new RouteBatches({ time, processCount: () => processCount, send, wake: offer })
  const subscribe = (done = () => {}) => {
    const fromMs = time.nowMs()
    if (waiting++ > 0) batches.overlapped()
    changes.push(() => {
      waiting--
      group.waitedMs.push(time.nowMs() - fromMs)
      done()
    })
    offer()
  }
  const storm = (count: number) => {
    for (let index = 0; index < count; index++) time.after(index, () => subscribe())
    time.advance(count + 100)
  }
  return { group, storm, subscribe, time }
}

it.each([
  { processes: 4, announcementsMax: 501, waitMsMax: 2 * roundTripMs },
  { processes: 9, announcementsMax: 102, waitMsMax: 10 + roundTripMs },
  { processes: 25, announcementsMax: 52, waitMsMax: 20 + roundTripMs }
])("announces 1,000 subscriptions of one second to $processes processes in at most $announcementsMax batches", (one) => {
  const { group, storm } = makeGroup(one.processes)
  storm(1000)
  expect(group.waitedMs).toHaveLength(1000)
  expect(group.announcements).toBeLessThanOrEqual(one.announcementsMax)
  expect(Math.max(...group.waitedMs)).toBeLessThanOrEqual(one.waitMsMax)
})

it("does not delay a client that subscribes alone, even after a storm", () => {
  const { group, storm, subscribe, time } = makeGroup(25)
  storm(100)
  group.waitedMs = []
  const next = (): void => subscribe(group.waitedMs.length < 49 ? next : undefined)
  next()
  time.advance(50 * roundTripMs)
  expect(group.waitedMs).toEqual(Array(50).fill(roundTripMs))
})

it("answers a subscription only when every node routes by it, also while announcements pause", async () => {
  const nodeIds = [1, 2, 3, 4, 5, 6, 7]
  const cluster = await PeerCluster.start(...nodeIds)
  onTestFinished(() => cluster.remove())
  const subscribeInTurn = async (client: number) => {
    const subscriber = cluster.subscriber(1, `client-${client}`)
    for (let index = 0; index < 5; index++) {
      subscriber.subscribe(`t/${client}/${index}`)
      await cluster.routed(1)
      for (const nodeId of nodeIds.slice(1)) cluster.publish(nodeId, `t/${client}/${index}`, "x")
    }
    return subscriber
  }
  const subscribers = await Promise.all([0, 1, 2].map(subscribeInTurn))
  await eventually(() => expect(subscribers.map(({ received }) => received.length)).toEqual([30, 30, 30]))
})
