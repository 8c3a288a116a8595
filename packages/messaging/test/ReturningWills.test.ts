/** A shard group returns while the keeper of its wills is still storing them. */
import { StorageError } from "@effectmq/storage/StorageError"
import { expect, it, onTestFinished, vi } from "vitest"
import type { PeerGroups } from "../src/cluster/PeerGroups.js"
import { encodeMessage } from "../src/cluster/links/PeerMessages.js"
import type { OutboundLink } from "../src/cluster/links/OutboundLink.js"
import type { TenantPeers } from "../src/cluster/TenantPeers.js"
import { Message } from "../src/messages/Message.js"
import type { Acknowledger } from "../src/routing/Publish.js"
import { eventually, PeerCluster } from "./support/PeerCluster.js"

const willOf = (text: string, atMs = Date.now()) =>
  new Message("t", Buffer.from(text), 0, text.length, 1, false, undefined, atMs, 0, "client", undefined)

const connection = 1000

/** Group 1 is offline and holds its own copy of a will. Group 2 has begun to store the will, and the test decides the outcome. */
const whileStoring = async (delaySeconds = 0, holdsOwnCopy = true) => {
  const cluster = await PeerCluster.start(1, 2)
  onTestFinished(() => cluster.remove())
  const [own, keeper] = [cluster.space(1), cluster.space(2)]
  const [ownPeers, keeperPeers] = [own.peers as TenantPeers, keeper.peers as TenantPeers]
  const [ownGroups, keeperGroups] = [ownPeers["peers"] as PeerGroups, keeperPeers["peers"] as PeerGroups]
  const willKept = () => eventually(() => expect(keeperPeers.wills["willsByGroup"].get(1)?.size).toBe(1))
  ownPeers.setWill("client", { message: willOf("own", connection), delaySeconds })
  await willKept()
  const attempts: Array<Acknowledger> = []
  keeper.publish = (_, acknowledger) => attempts.push(acknowledger as Acknowledger)
  const publishedByOwn: Array<string> = []
  own["path"]["take"] = ({ payload }) => publishedByOwn.push(String(payload))
  const hold = (text: string, willConnection: number) =>
    own.publish(willOf(text), { publishedWill: { willConnection }, acknowledged() {} })
  cluster.say(1, 1)
  if (holdsOwnCopy) hold("own", connection)
  await eventually(() => expect(attempts).toHaveLength(1))
  const comeBack = async () => {
    cluster.say(1, undefined)
    await eventually(() => expect(keeperGroups.group(1)?.feed !== undefined && keeperGroups.group(1)?.host).toBeTruthy())
    await willKept()
  }
  const answer = (error?: StorageError) => attempts[0]?.acknowledged(0, error, 1, -1, -1)
  const released = () => eventually(() => expect(ownGroups.gate.heldCount).toBe(0))
  return { answer, attempts, cluster, comeBack, hold, keeper, keeperGroups, ownPeers, publishedByOwn, released, willKept }
}

it.each([0, 0.001])(
  "a will with a delay of %d s that is stored after the return is not published again",
  async (delaySeconds) => {
    const { answer, comeBack, publishedByOwn, released } = await whileStoring(delaySeconds)
    await comeBack()
    answer()
    await released()
    expect(publishedByOwn).toEqual([])
  }
)

it("the returning group publishes a will that the keeper fails to store", async () => {
  const { answer, comeBack, publishedByOwn, released } = await whileStoring()
  await comeBack()
  answer(new StorageError({ reason: "full", message: "the disk is full" }))
  await released()
  expect(publishedByOwn).toEqual(["own"])
})

it("the returning group publishes a will that takes too long, and the keeper drops it if it is still held", async () => {
  const { attempts, comeBack, keeper, keeperGroups, publishedByOwn, released } = await whileStoring()
  const after = vi.spyOn(keeperGroups, "after").mockImplementation(() => {})
  await comeBack()
  await eventually(() => expect(after).toHaveBeenCalledWith(5000, expect.anything()))
  for (const [, task] of after.mock.calls) task()
  await released()
  expect(publishedByOwn).toEqual(["own"])

  keeperGroups.gate.hold(keeper, willOf("own"), attempts[0], 0)
  keeperGroups.gate.release()
  expect([keeperGroups.gate.heldCount, attempts.length]).toEqual([0, 1])
})

/** The keeper sends a part of its report every six seconds, and has not come to the will yet. */
const duringSlowReport = async () => {
  const setUp = await whileStoring()
  const ownGroups = setUp.ownPeers["peers"] as PeerGroups
  const after = vi.spyOn(setUp.keeperGroups, "after").mockImplementation(() => {})
  // With a fraction, the sum of the waits could be rounded to just beyond a deadline.
  let uptimeMs = Math.ceil(ownGroups.uptimeMs())
  vi.spyOn(ownGroups, "uptimeMs").mockImplementation(() => uptimeMs)
  await setUp.comeBack()
  await eventually(() => expect(after).toHaveBeenCalled())
  const wait = (ms: number) => {
    uptimeMs += ms
    ownGroups.tick()
  }
  const report = (partCount: number) => {
    const part = encodeMessage({ is: "willsHandled", tenant: "default", clientIds: ["another"], connections: [1] })
    for (let sent = 0; sent < partCount; sent++) {
      wait(6000)
      for (const link of ownGroups.outbound) (link as OutboundLink).onFrame(part)
    }
  }
  return { ...setUp, report, wait }
}

it("the returning group waits for a report that takes longer than ten seconds", async () => {
  const { answer, publishedByOwn, released, report } = await duringSlowReport()
  report(5)
  answer()
  await released()
  expect(publishedByOwn).toEqual([])
})

it.each([
  ["falls silent", 2, 10_001],
  ["never ends", 20, 1]
])("the returning group publishes the will if the report %s", async (_, partCount, restMs) => {
  const { publishedByOwn, report, wait } = await duringSlowReport()
  report(partCount)
  expect(publishedByOwn).toEqual([])
  wait(restMs)
  expect(publishedByOwn).toEqual(["own"])
})

it("a connection that begins while the keeper is storing keeps its own will", async () => {
  const { answer, comeBack, hold, ownPeers, publishedByOwn, released } = await whileStoring()
  const onFenced = vi.spyOn(ownPeers, "onFenced")
  await comeBack()
  const returnedAtMs = Date.now()
  await eventually(() => expect(Date.now()).toBeGreaterThan(returnedAtMs + 200))
  hold("later", Date.now())
  answer()
  await released()
  expect(publishedByOwn).toEqual(["later"])
  expect(onFenced.mock.calls[0]?.[0]).toBeLessThan(returnedAtMs + 200)
})

it.each([connection - 1, connection + 1])("the will of connection %d is not skipped for a cancelled copy", async (other) => {
  const { answer, comeBack, hold, ownPeers, publishedByOwn, released } = await whileStoring(0.001, false)
  const answers: Array<boolean> = []
  ownPeers.onFenced = (_, isHandled) => {
    answers.push(isHandled("client", connection), isHandled("client", other))
  }
  await comeBack()
  hold("other", other)
  answer()
  await released()
  expect(publishedByOwn).toEqual(["other"])
  expect(answers.slice(0, 2)).toEqual([true, false])
})

it("a second outage before the report publishes the same will only once, but a newer will too", async () => {
  const { attempts, cluster, comeBack, ownPeers, willKept } = await whileStoring()
  await comeBack()
  cluster.say(1, 2)
  expect(attempts).toHaveLength(1)
  ownPeers.setWill("client", { message: willOf("newer", Date.now() + 1), delaySeconds: 0 })
  await comeBack()
  await willKept()
  cluster.say(1, 3)
  expect(attempts).toHaveLength(2)
})
