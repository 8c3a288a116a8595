/** The keeper of an offline group's wills restarts before that group returns. */
import { StorageError } from "@effectmq/storage/StorageError"
import { expect, it, onTestFinished, vi } from "vitest"
import { HandledWills } from "../src/cluster/wills/HandledWills.js"
import { OwnOutage } from "../src/cluster/OwnOutage.js"
import type { PeerGroups } from "../src/cluster/PeerGroups.js"
import type { TenantPeers } from "../src/cluster/TenantPeers.js"
import { WillRecords } from "../src/cluster/wills/WillRecords.js"
import { Message, type QoS } from "../src/messages/Message.js"
import { eventually, PeerCluster } from "./support/PeerCluster.js"
import { World } from "./support/World.js"

const connection = 1000

const willOf = (qos: QoS, atMs: number, retain = false) =>
  new Message("wills", Buffer.from("gone"), 0, 4, qos, retain, undefined, atMs, 0, "client", undefined)

/** Group 1 has a client with a will, and group 2 keeps the will. */
const withKeptWill = async ({ delaySeconds = 0, qos = 2 as QoS, retain = false, tenant = "default" } = {}) => {
  const cluster = await PeerCluster.start(1, 2)
  onTestFinished(() => cluster.remove())
  const peersOf = (nodeId: number) => cluster.space(nodeId).peers as TenantPeers
  const groupsOf = (nodeId: number) => peersOf(nodeId)["peers"] as PeerGroups
  for (const nodeId of [1, 2]) if (tenant !== "default") await cluster.open(nodeId, tenant)
  peersOf(1).setWill("client", { message: willOf(qos, connection, retain), delaySeconds })
  await eventually(() => expect(peersOf(2).wills["willsByGroup"].get(1)?.size).toBe(1))
  await cluster.stop(1)
  const store = () => (groupsOf(2).tenant(tenant) as TenantPeers)["store"]
  const restartKeeper = async () => {
    await new Promise<void>((resolve) => store().whenWritten(resolve))
    await cluster.stop(2)
    await cluster.start(2)
  }
  /** Starts group 1 with the will of a connection. Returns how often the group has published it. */
  const comeBack = async (willConnection = connection) => {
    cluster.say(1, undefined)
    await cluster.start(1, async () => {
      if (tenant !== "default") await cluster.open(1, tenant)
      cluster.space(1).publish(willOf(qos, Date.now()), { publishedWill: { willConnection }, acknowledged() {} })
      expect(groupsOf(1).gate.heldCount).toBe(1)
    })
    await eventually(() => expect(groupsOf(1).gate.heldCount).toBe(0))
    return cluster.space(1).counters.messagesIn
  }
  return { cluster, comeBack, groupsOf, peersOf, records: () => [...store().wills.all()], restartKeeper }
}

it.each([
  [0, "default"],
  [1, "default"],
  [2, "default"],
  [2, "other"]
] as const)("a will of QoS %d in tenant %s is published once although its keeper restarts", async (qos, tenant) => {
  const { cluster, comeBack, records, restartKeeper } = await withKeptWill({ qos, tenant })
  const watcher = cluster.subscriber(2, "watcher").subscribe("wills")
  cluster.say(1, 1)
  await eventually(() => expect(watcher.received).toEqual(["gone"]))
  await restartKeeper()
  expect(await comeBack()).toBe(0)
  await eventually(() => expect(records()).toEqual([]))
  await restartKeeper()
  expect(records()).toEqual([])
})

it("a will that its client has cancelled stays cancelled when the keeper restarts", async () => {
  const { cluster, comeBack, peersOf, restartKeeper } = await withKeptWill({ delaySeconds: 3600 })
  cluster.say(1, 1)
  peersOf(2).clientCame("client", false)
  await restartKeeper()
  expect(await comeBack()).toBe(0)
})

it("a record does not cover the will of the client's next connection", async () => {
  const { cluster, comeBack, records, restartKeeper } = await withKeptWill()
  cluster.say(1, 1)
  await eventually(() => expect(records()).toEqual([[1, "client", connection]]))
  await restartKeeper()
  expect(await comeBack(connection + 1)).toBe(1)
})

it.each(["delayed", "storing", "failed", "held"])("a will that is %s when its keeper restarts is not lost", async (state) => {
  const options = { delaySeconds: state === "delayed" ? 3600 : 0, qos: state === "held" ? 0 : 2 } as const
  const { cluster, comeBack, peersOf, restartKeeper } = await withKeptWill(options)
  const full = new StorageError({ reason: "full", message: "the disk is full" })
  if (state === "held") vi.spyOn(peersOf(2), "isHolding").mockReturnValue(true)
  cluster.space(2).publish = (_, acknowledger) => {
    if (state === "failed") acknowledger?.acknowledged(0, full, 1, -1, -1)
    return 1
  }
  cluster.say(1, 1)
  await restartKeeper()
  expect(await comeBack()).toBe(1)
})

it("a retained will of QoS 0 that its holders have not stored is not lost", async () => {
  const { cluster, comeBack, restartKeeper } = await withKeptWill({ qos: 0, retain: true })
  cluster.space(2).publish = () => 1
  cluster.say(1, 1)
  await restartKeeper()
  expect(await comeBack()).toBe(1)
})

it("a keeper that stops while it forwards a will does not record it", async () => {
  const { cluster, groupsOf, records } = await withKeptWill()
  const queue = groupsOf(2).group(1)?.queue
  let isAcknowledged = false
  cluster.say(1, 1)
  const { wills } = cluster.space(2).peers as TenantPeers
  const attempt = wills["handledOf"](1)?.begin("forwarded", connection)
  const done = () => {
    isAcknowledged = true
    attempt?.end("stored")
  }
  queue?.append(0, willOf(1, connection), { waiting: 0, done } as never)
  await cluster.stop(2)
  expect([isAcknowledged, records().map(([, clientId]) => clientId)]).toEqual([true, ["client"]])
})

it("the records of a group that has left the cluster are removed after a restart", async () => {
  const { cluster, peersOf, records, restartKeeper } = await withKeptWill()
  cluster.say(1, 1)
  peersOf(2)["store"].wills.add(9, "client", connection)
  await restartKeeper()
  await eventually(() => expect(records()).toEqual([[1, "client", connection]]))
})

it("a report without news of an outage reaches the restored sessions", () => {
  const onFenced = vi.fn()
  const outage = new OwnOutage(World.make().time, () => [{ space: { tenant: "default", interruptionListeners: [] }, onFenced }])
  outage.willsHandled("default", ["client"], [connection])
  outage.sessionsRestored()
  expect(onFenced).toHaveBeenCalledWith(0, expect.anything())
})

/** Has room for two records. */
const smallRecords = (onFull = () => {}) => {
  const rows = new Map<string, unknown>()
  const set = (key: string, value: unknown) => void (value === undefined ? rows.delete(key) : rows.set(key, value))
  return new WillRecords({ set }, rows, { bytesMax: () => 300, onFull })
}

it("wills beyond the limit are reported without a record", () => {
  const onFull = vi.fn()
  const records = smallRecords(onFull)
  const handled = new HandledWills(1, records)
  for (const clientId of ["a", "b", "c", "e"]) handled.begin(clientId, connection).end("stored")
  expect([[...handled.report()].filter(Boolean).length, [...records.all()].length]).toEqual([4, 2])
  expect(onFull).toHaveBeenCalledOnce()
  handled.resume("a", connection + 1)
  handled.cancel("d", connection)
  expect(Array.from(records.all(), ([, clientId]) => clientId)).toEqual(["b", "d"])
})

it("a restarted keeper reads one record in each step", () => {
  const rows = new Map(["a", "b", "c"].map((clientId) => [`will/1/${clientId}`, connection]))
  const records = new WillRecords({ set() {} }, rows)
  expect([...records.open(false)].length).toBe(3)
  expect([...(records.takeRecalled().get(1)?.report() ?? [])].filter(Boolean).length).toBe(3)
})

it("a will that is stored after the report leaves no record", () => {
  const records = smallRecords()
  const handled = new HandledWills(1, records)
  const attempt = handled.begin("client", connection)
  Array.from(handled.close())
  attempt.end("stored")
  expect([...records.all()]).toEqual([])
})
