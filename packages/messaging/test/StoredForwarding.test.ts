/**
 * QoS 1 messages for persistent sessions in other groups commit only there, unless that group cannot take them.
 */
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { messageBytesMax } from "../src/cluster/forwarding/Forwarder.js"
import { PeerStore } from "../src/cluster/PeerStore.js"
import type { TenantPeers } from "../src/cluster/TenantPeers.js"
import { eventually, PeerCluster } from "./support/PeerCluster.js"
import type { TestSubscriber } from "./support/World.js"

let cluster: PeerCluster
let session: TestSubscriber
const restoreSession = () => {
  session = cluster.subscriber(2, "session", true).subscribe("s/#").follow()
}
beforeEach(async () => {
  cluster = await PeerCluster.start(1, 2)
  restoreSession()
  await cluster.routed(2)
})
afterEach(() => cluster.remove())

const logged = (nodeId: number) => cluster.space(nodeId).log.ends()[0]
const storedFilters = (nodeId: number) =>
  Array.from((cluster.space(nodeId).peers as TenantPeers)["store"].filters(), ([, filter]) => filter)
const loseNode2 = async () => {
  cluster.say(2, 1)
  await cluster.stop(2)
}
const returnNode2 = (restore = restoreSession) => {
  cluster.say(2, undefined)
  return cluster.start(2, restore)
}

it("commit once, in the group of the session", async () => {
  await cluster.send(1, "s/1", "once")
  expect([session.received, logged(1), logged(2)]).toEqual([["once"], 0, 1])
})

it("that were under way when the group went offline wait in the log, in order, and direct messages resume after them", async () => {
  cluster.links.cut(1, 2)
  for (const text of ["a", "b"]) cluster.publish(1, "s/1", text)
  await loseNode2()
  await cluster.send(1, "s/1", "c")
  expect([cluster.node(1).acknowledged.length, logged(1)]).toEqual([3, 3])
  cluster.links.heal()
  await returnNode2()
  const later = Array.from({ length: 20 }, (_, index) => `later ${index}`)
  for (const text of later) await cluster.send(1, "s/1", text)
  expect(session.received).toEqual(["a", "b", "c", ...later])
  expect(logged(1)).toBeLessThan(10)
})

it("that the group could not store are not acknowledged until it has them", async () => {
  const full = new StorageError({ reason: "full", message: "the disk is full" })
  vi.spyOn(cluster.space(2).log, "append").mockImplementationOnce((_, publish) => publish.done(full))
  await cluster.send(1, "s/1", "again")
  expect([session.received, logged(1)]).toEqual([["again"], 1])
})

it("are not given to a session of the publisher's group a second time by their copy", async () => {
  const own = cluster.subscriber(1, "own", true).subscribe("s/#")
  await loseNode2()
  cluster.space(1).log.hold({ lowestHeld: () => 0 })
  await cluster.send(1, "s/1", "first")
  await cluster.send(1, "s/1", "second")
  own.follow([0])
  await eventually(() => expect(own.received).toContain("second"))
  expect([own.received, logged(1)]).toEqual([["first", "second"], 4])
})

it("have their filters stored by other groups only while their own group is offline", async () => {
  expect(storedFilters(1)).toEqual(["#"])
  await loseNode2()
  await eventually(() => expect(storedFilters(1)).toEqual(["s/#"]))
  await cluster.stop(1)
  await cluster.start(1)
  await cluster.send(1, "other", "for nobody")
  await cluster.send(1, "s/1", "kept")
  expect(logged(1)).toBe(1)
  await returnNode2()
  await eventually(() => expect([session.received, storedFilters(1)]).toEqual([["kept"], ["#"]]))
})

it("are kept for a group that was lost while this one was down, also for its shared subscriptions", async () => {
  await cluster.stop(1)
  await loseNode2()
  await cluster.start(1)
  await cluster.send(1, "s/1", "kept")
  await cluster.send(1, "jobs/1", "shared")
  let worker: TestSubscriber | undefined
  await returnNode2(() => {
    restoreSession()
    worker = cluster.subscriber(2, "worker", true).subscribe("jobs/#", { group: "g" })
  })
  await eventually(() => expect([session.received, worker?.received]).toEqual([["kept"], ["shared"]]))
})

it("and QoS 2 messages arrive although the sender's log was cut below the receiver's position", async () => {
  for (const text of ["a", "b"]) await cluster.send(1, "s/1", text, { qos: 2 })
  // Only the name of the log survives.
  const names = [(cluster.space(1).peers as TenantPeers)["store"].log]
  const { open } = PeerStore
  vi.spyOn(PeerStore, "open").mockImplementationOnce((shard, time, newName) => open(shard, time, () => names.pop() ?? newName()))
  await cluster.wipe(1)
  await cluster.start(1)
  for (const text of ["c", "d", "e"]) await cluster.send(1, "s/1", text, { qos: 2 })
  await eventually(() => expect(session.received).toContain("e"))
  expect(session.received).toEqual(["a", "b", "c", "d", "e"])
})

const giveNode1ADisk = async () => {
  // With this number, a power loss takes every unsynced write.
  cluster.disksByNode.set(1, new SimulatedDisk(() => 0.1))
  await cluster.wipe(1)
  await cluster.start(1)
}

it("and QoS 2 messages arrive although an unsynced sender lost power, and restarted again before it reached the group", async () => {
  await giveNode1ADisk()
  // A checkpoint makes the name of the log durable.
  const engines = Context.get(cluster.node(1).engines, ShardEngines)
  await Effect.runPromise(Effect.flatMap(engines.engine("file"), ({ clean }) => clean))
  for (const text of ["a", "b"]) await cluster.send(1, "s/1", text, { qos: 2 })
  await cluster.losePower(1)
  await loseNode2()
  await cluster.start(1)
  for (const text of ["c", "d", "e"]) await cluster.send(1, "s/1", text, { qos: 2 })
  await cluster.stop(1)
  await cluster.start(1)
  await returnNode2()
  await eventually(() => expect(session.received).toContain("e"))
  expect(session.received).toEqual(["c", "d", "e"])
})

it("are synced in an unsynced log, while messages for the group's own sessions are not", async () => {
  await giveNode1ADisk()
  cluster.subscriber(1, "own", true).subscribe("own").follow()
  await loseNode2()
  await eventually(() => expect(storedFilters(1)).toEqual(["s/#"]))
  const sync = vi.spyOn(cluster.disksByNode.get(1) as SimulatedDisk, "sync")
  const { log } = cluster.space(1)
  const append = log.append.bind(log)
  const pending: Array<number> = []
  log.append = (source, publish) => {
    append(source, publish)
    pending.push(log.forwarded.pending)
  }
  await cluster.send(1, "s/1", "synced")
  expect(sync).toHaveBeenCalled()
  await cluster.send(1, "own", "not synced")
  expect(pending).toEqual([1, 0])
})

it("that are too large for another node are refused", async () => {
  const token = cluster.publish(1, "s/1", "x".repeat(messageBytesMax))
  await eventually(() => expect(cluster.node(1).failed).toEqual([token]))
  await cluster.send(1, "s/1", "next")
  expect(session.received).toEqual(["next"])
})
