/**
 * Three real processes whose calendar's clocks are set, days ahead and days back, while clients change and read the metadata
 * through all of them: it costs no leader and nobody's standing, and what clients were told is what one copy could have told. What does
 * lean on a calendar's clock does so as the documentation says.
 */
import { isDeepStrictEqual } from "node:util"
import { checkLinearizability } from "@effectmq/testing/linearizability/Linearizability"
import { registerModel } from "@effectmq/testing/linearizability/RegisterModel"
import { afterEach, describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { FalseClock } from "../support/FalseClock.js"
import { until } from "../support/Until.js"
import { randomFrom } from "./Random.js"
import { RegisterClient, RegisterHistory } from "./RegisterClient.js"

const names = ["a", "b", "c", "d"]
const daySeconds = 86_400

describe.runIf(FalseClock.isPossible("chaos of clocks"))("a cluster of three whose clocks are set", () => {
  let clocks: ReadonlyArray<FalseClock> = []
  let cluster: ClusterProcesses | undefined
  afterEach(async () => {
    await cluster?.remove()
    for (const clock of clocks) clock.remove()
  })

  it("keeps its leader, loses nothing, and drops a ban by the clocks of most", { timeout: 120_000 }, async () => {
    clocks = [1, 2, 3].map(() => FalseClock.make())
    const clockOf = (nodeId: number) => clocks[nodeId - 1] as FalseClock
    const nodes = await ClusterProcesses.start({ nodes: 3, environmentOf: (nodeId) => clockOf(nodeId).environment })
    cluster = nodes
    const { nodeIds } = nodes
    const othersThan = (nodeId: number) => nodeIds.filter((one) => one !== nodeId)
    const standing = async () => {
      const leader = await nodes.leader()
      const status = await nodes.status(leader)
      const fenced = status?.nodes.flatMap((node) => (node.fenced ? node.nodeId : []))
      return { leader, term: status?.term, fenced: String(fenced) }
    }
    await nodes.leader()
    const history = new RegisterHistory()
    const clients = [1, 2, 3].map((seed) => new RegisterClient(nodes, history, nodeIds, names, randomFrom(seed)))
    const goesOn = (what: string) => {
      const enough = history.writes + 12
      const said = () => nodeIds.map((nodeId) => nodes.node(nodeId).output.slice(-600)).join("\n")
      return until(
        () => history.writes >= enough,
        () => `${what}: ${history.writes} of ${enough} writes; ${said()}`
      )
    }
    /** By the clock of the node that is asked; undefined where it does not answer. */
    const isBannedAt = async (nodeId: number): Promise<boolean | undefined> => {
      const { status, body } = await nodes.call(nodeId, "GET", "bans")
      if (status !== 200) return undefined
      return (body as ReadonlyArray<{ readonly value: string }>).some(({ value }) => value === "guest")
    }
    const isBanned = (where: (nodeId: number) => boolean, what: string) =>
      until(async () => {
        const found = await Promise.all(nodeIds.map(isBannedAt))
        return nodeIds.every((nodeId, index) => found[index] === where(nodeId))
      }, what)

    /**
     * Each round goes a day further than the one before, and so does its ban: what the leader last heard of a clock that was ahead then
     * (a second may pass until it hears more) says of this ban that it holds.
     */
    let round = 0
    const banGuest = async () => {
      round++
      const guest = { reason: "for a while", untilMs: Date.now() + (round - 0.5) * daySeconds * 1000 }
      const put = async () => (await nodes.call(1, "PUT", "bans/clientId/guest", guest)).status === 200
      await until(put, "a guest is banned")
    }
    const victims: Readonly<Record<string, (leader: number) => number>> = {
      "the leader": (leader) => leader,
      "a follower": (leader) => othersThan(leader)[0] as number
    }
    for (const [what, victimOf] of Object.entries(victims)) {
      // On a machine that is busy a leader can be lost without it: what costs one does so each time.
      await until(
        async () => {
          const before = await standing()
          const nodeId = victimOf(before.leader)
          await banGuest()
          clockOf(nodeId).aheadBy(round * daySeconds)
          await goesOn(`the clock of ${what} is ahead`)
          await isBanned((one) => one !== nodeId, `the ban holds but where the clock of ${what} says that it is over`)
          clockOf(nodeId).aheadBy(-daySeconds)
          await goesOn(`the clock of ${what} was set back by days`)
          await isBanned(() => true, "the ban holds, and was not dropped")
          return isDeepStrictEqual(await standing(), before)
        },
        `a clock of ${what} that is set costs neither leadership nor standing`,
        60_000
      )
    }

    const wrong = nodeIds.slice(1)
    for (const nodeId of wrong) clockOf(nodeId).aheadBy(round * daySeconds)
    await until(async () => (await isBannedAt(1)) === false, "the ban is over by the clocks of two of three")
    for (const nodeId of wrong) clockOf(nodeId).aheadBy(0)
    await goesOn("the clocks are right")
    await isBanned(() => false, "the ban was dropped for all")
    await Promise.all(clients.map((client) => client.stop()))

    expect(checkLinearizability(registerModel, history.operations)).toEqual({ _tag: "Linearizable" })
    await nodes.holdTheSame()
    const { writes, reads, stale, failed } = history
    console.info(`${writes} writes and ${reads} reads confirmed, ${stale} reads said they may be old, ${failed} failed`)
  })
})

describe.runIf(FalseClock.isPossible("records under a wrong clock"))("a clock that is wrong by more than the retention", () => {
  const ownClock = () => {
    const clock = FalseClock.make({ isCached: true })
    onTestFinished(() => clock.remove())
    return clock
  }
  const call = async (node: BrokerProcess, method: string, path: string, body?: unknown) => {
    const headers = { ...node.adminHeaders, "content-type": "application/json" }
    const response = await fetch(`${node.adminUrl}/api/v1/${path}`, { method, headers, body: JSON.stringify(body) })
    return { isOk: response.ok, text: await response.text() }
  }
  const succeeds = (...request: Parameters<typeof call>) =>
    until(async () => (await call(...request)).isOk, `${request[1]} ${request[2]}`, 60_000)
  const raisesAlarm = (node: BrokerProcess, words: string) =>
    until(() => node.output.includes("clock-wrong") && node.output.includes(words), `the alarm "${words}"`, 60_000)
  const keys = Array.from({ length: 12 }, (_, index) => `key ${index}`)
  const produce = async (node: BrokerProcess, topic: string) => {
    for (const key of keys) await succeeds(node, "POST", `records/${topic}`, { key, payload: "value" })
  }
  const missingKeys = async (node: BrokerProcess, topic: string) => {
    let answer = { isOk: false, text: "" }
    await until(async () => (answer = await call(node, "GET", `records/${topic}?limit=100`)).isOk, "the records", 60_000)
    return keys.filter((key) => !answer.text.includes(`"${key}"`))
  }
  /** A new retention is applied at once. When the topic `brief` has lost its records, the node has also checked `orders`. */
  const applyRetention = async (node: BrokerProcess) => {
    await succeeds(node, "PATCH", "topics/orders", { retentionMs: 6 * daySeconds * 1000 })
    await succeeds(node, "PATCH", "topics/brief", { retentionMs: 1 })
    await until(async () => (await missingKeys(node, "brief")).length === keys.length, "retention", 90_000)
  }
  const createTopics = async (node: BrokerProcess) => {
    for (const topic of ["orders", "brief"]) await succeeds(node, "PUT", `topics/${topic}`, { partitions: 3 })
  }

  it("deletes nothing in a cluster, whether it is behind or ahead", { timeout: 240_000 }, async () => {
    const clock = ownClock()
    clock.aheadBy(-8 * daySeconds)
    const cluster = await ClusterProcesses.start({ nodes: 3, environmentOf: (nodeId) => (nodeId === 2 ? clock.environment : {}) })
    onTestFinished(() => cluster.remove())
    const wrong = cluster.node(2)
    await raisesAlarm(wrong, "8 days behind")
    await createTopics(wrong)
    for (const topic of ["orders", "brief"]) await produce(wrong, topic)
    clock.aheadBy(8 * daySeconds)
    await until(async () => (await call(wrong, "GET", "alarms")).text.includes("8 days ahead"), "the jump", 60_000)
    await applyRetention(wrong)
    expect(await missingKeys(cluster.node(1), "orders")).toEqual([])
  })

  it("deletes nothing on a single node, where it has jumped during a stop", { timeout: 240_000 }, async () => {
    const clock = ownClock()
    const node = await BrokerProcess.start({ environment: clock.environment })
    onTestFinished(() => node.remove())
    await createTopics(node)
    for (const topic of ["orders", "brief"]) await produce(node, topic)
    await node.stop()
    clock.aheadBy(8 * daySeconds)
    await node.start()
    await raisesAlarm(node, "8 days ahead")
    await applyRetention(node)
    expect(await missingKeys(node, "orders")).toEqual([])

    const isInDoubt = async () =>
      JSON.stringify(JSON.parse((await call(node, "GET", "alarms")).text).active).includes("clock-wrong")
    expect(await isInDoubt()).toBe(true)
    await succeeds(node, "PUT", "config/node.clockGraceMinutes", { value: 0 })
    await until(async () => !(await isInDoubt()), "the new time is accepted", 60_000)
  })
})
