/** A member that has lost its Raft store gets a new one from the leader, and takes no part in Raft before that. */
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { implicitGroup } from "../src/core/placement/Groups.js"
import { Waits } from "../src/membership/Waits.js"
import { command, tenant } from "./commands.js"
import { MemoryCluster, type RunningNode, until } from "./support/MemoryCluster.js"

const raft = { tickMs: 10, heartbeatMs: 20, electionMsMin: 200, electionMsMax: 400 }

const startCluster = async (keepsShards = true) => {
  const waits = new Waits()
  const three = new MemoryCluster([1, 2, 3], { keepsShards, waits, raft, liveness: { heartbeatMs: 50, silentMsMax: 500 } })
  onTestFinished(() => three.stopAll())
  await three.startAll()
  return { three, waits }
}

const createTopic = (node: RunningNode, name: string) =>
  Effect.runPromise(node.controller.submit(command("CreateTopic", { tenant, name })))

const hasTopic = async (node: RunningNode, name: string) =>
  (await Effect.runPromise(Effect.eventually(node.metadata.sync))).topicsByName.has(`${tenant}/${name}`)

const loseStore = async (three: MemoryCluster, nodeId: number) => {
  await three.node(nodeId).stop()
  three.contents.delete(nodeId)
}

it("is silent while the only other copy of a committed change is offline, and votes again afterwards", async () => {
  const { three, waits } = await startCluster()
  await three.node(2).stop()
  await createTopic(await three.leader(), "on-1-and-3")
  await three.node(1).stop()
  await loseStore(three, 3)
  let [sentBy3, sentBy2] = [0, 0]
  three.raftHub.drops = ({ from }) => {
    if (from === 3) sentBy3++
    if (from === 2) sentBy2++
    return false
  }
  await three.start(2)
  const starting = three.start(3)
  // Node 2 can tell node 3 of its earlier store only if it had stored that the registration was committed.
  await until(() => sentBy2 >= 4 && /has lost its Raft store|other nodes of the cluster/.test(waits.now() ?? ""))
  expect(sentBy3).toBe(0)
  // A late heartbeat of a stopped node can still name a leader, but node 2 must not win an election.
  expect(three.node(2).raft.status().role).not.toBe("leader")

  await three.start(1)
  const rebuilt = await starting
  await Effect.runPromise(rebuilt.usable)
  await three.node(1).stop()
  await createTopic(rebuilt, "on-2-and-3")
  expect(await hasTopic(three.node(2), "on-1-and-3")).toBe(true)
  expect(rebuilt.raft.status()).toMatchObject({ membership: { voters: [1, 2, 3] }, fenced: undefined })
}, 30_000)

it("begins again after a crash between the leader's commit and its snapshot", async () => {
  const { three } = await startCluster()
  await createTopic(three.node(1), "t")
  await loseStore(three, 3)
  const first = await three.start(3)
  await first.stop()
  const contents = three.contentsOf(3)
  const { storeId } = contents
  three.contents.delete(3)
  Object.assign(three.contentsOf(3), { storeId, hardState: { term: 1, votedFor: 3, commitIndex: 0 } })

  const second = await three.start(3)
  expect(second.raft.status().snapshotIndex).toBeGreaterThan(first.raft.status().snapshotIndex)
  expect(await hasTopic(second, "t")).toBe(true)
}, 30_000)

it("is refused with an empty data directory if it had the only replica of a group, and may return with its old one", async () => {
  const { three } = await startCluster(false)
  const contents = three.contentsOf(3)
  await loseStore(three, 3)
  await expect(three.start(3)).rejects.toThrow(/has the only replica of shard group 3/)
  three.contents.set(3, contents)
  await Effect.runPromise((await three.start(3)).usable)
  expect(three.node(1).metadata.image().nodesById.get("3")?.storeId).toBe(contents.storeId)
}, 30_000)

it("waits with an empty data directory while its old one may have the only complete replica of a group", async () => {
  const { three, waits } = await startCluster(false)
  const report = (revision: number, inSync: ReadonlyArray<number>) => {
    const groups = [{ ...implicitGroup(3), revision, replicas: [1, 2, 3], inSync, copies: 3 }]
    return Effect.runPromise(
      Effect.eventually(three.node(1).controller.submit(command("ChangeGroups", { groups, locations: [] })))
    )
  }
  await report(1, [1, 3])
  const { storeId } = three.contentsOf(3)
  await loseStore(three, 3)
  const starting = three.start(3)
  await until(() => waits.now()?.includes("shard group 3 has too few other replicas") === true)
  expect(three.node(1).metadata.image().nodesById.get("3")?.storeId).toBe(storeId)

  await report(2, [1, 2])
  await Effect.runPromise((await starting).usable)
}, 30_000)
