/** The shared tier through crashes, paused primaries and a faulty store, on simulated time. */
import { expect, it } from "vitest"
import { storeFaults } from "../../packages/storage/test/ObjectSupport.js"
import { isFull } from "../support/Full.js"
import { TierCluster } from "./tier/TierCluster.js"
import { passMs } from "./tier/TierNode.js"

const labelled = (label: string) => (error: Error) => {
  error.message = `${label}: ${error.message}`
  throw error
}

/** Every kind of step: uploads, a trim, a removal, and a new topic of the removed one's name. */
const work = async (cluster: TierCluster) => {
  await cluster.write("a", 18)
  await cluster.write("b", 6)
  await cluster.trim("a", 8)
  await cluster.remove("b")
  await cluster.write("b", 6)
}

const verify = async (cluster: TierCluster) => {
  cluster.treat = () => undefined
  await cluster.expectRecordsOnAll()
  await cluster.settle()
  await cluster.skipDay()
  await cluster.expectOneCopy()
}

const faults = ["crash before", "crash after", "pause", "late request", ...storeFaults] as const

/** Applies a fault at the primary's nth request. Returns the verbs of its requests. */
const withFault = (nth: number, fault: (typeof faults)[number]) =>
  TierCluster.simulate({}, async (cluster) => {
    const { metadata, objects, primary } = cluster
    const { root } = objects.world
    const { host } = primary
    // The group begins to share its tier in the first pass.
    await cluster.sleep(2 * passMs)
    const verbs: Array<string> = []
    let recovered = Promise.resolve()
    const later = (task: () => Promise<void>) => {
      recovered = new Promise((resolve) => root.post(() => void task().then(resolve)))
    }
    cluster.treat = ({ node, verb }) => {
      if (node !== host || verbs.push(verb) !== nth) return undefined
      if (fault === "crash before" || fault === "crash after") {
        primary.kill()
        later(async () => {
          if (nth % 2 === 0) cluster.failOver()
          await primary.start()
        })
        return fault === "crash before" ? "error" : undefined
      }
      if (fault !== "pause" && fault !== "late request") return fault
      // The primary resumes after its successor has worked for a while, and does not learn of the successor for two more seconds.
      host.process.pause()
      metadata.cutOff.add(host.process)
      const others = cluster.nodes.flatMap((other) => (other === primary ? [] : [other.host.process]))
      cluster.network.partition([host.process], others)
      later(async () => {
        cluster.failOver()
        await cluster.sleep(3000)
        host.process.resume()
        await cluster.sleep(2000)
        metadata.cutOff.clear()
        cluster.network.heal()
        cluster.change({})
      })
      return fault === "late request" ? 3000 : undefined
    }
    await work(cluster)
    await cluster.settle()
    await recovered
    await verify(cluster)
    return verbs
  })

it("loses no record and leaks no object, whichever request of the primary meets whichever fault", async () => {
  const verbs = await withFault(0, "error")
  expect(new Set(verbs)).toEqual(new Set(["put", "putLarge", "head", "deleteMany"]))
  const cases = verbs.flatMap((_, index) => faults.map((fault) => [index + 1, fault] as const))
  for (let at = 3; at < cases.length; at += isFull ? 1 : 13) {
    const [nth, fault] = cases[at]
    await withFault(nth, fault).catch(labelled(`${fault} at request ${nth}, ${verbs[nth - 1]}`))
  }
})

it("never serves the gap of an adoption, at whichever step the new replica crashes", async () => {
  for (let tasks = 3; tasks < 30; tasks += isFull ? 1 : 5) {
    await TierCluster.simulate({}, async (cluster) => {
      await cluster.write("a", 18)
      await cluster.settle()
      // This node never frees its disk, so it would keep the empty batches.
      await cluster.restart(4, { localBytes: Number.MAX_SAFE_INTEGER })
      const node = cluster.node(4)
      let isArmed = false
      cluster.treat = (request) => {
        if (request.node === node.host && !isArmed) node.host.process.killAfter(tasks, () => {})
        isArmed ||= request.node === node.host
        return undefined
      }
      cluster.change({ target: [1, 2, 4] })
      await cluster.until("the crash", () => !node.host.process.alive)
      node.kill("kept")
      await node.start()
      await cluster.place(4, 1, 2)
      await cluster.expectRecords()
    }).catch(labelled(`after ${tasks} tasks`))
  }
})

const chaos = (seed: number) =>
  TierCluster.simulate(
    // Every other run begins with a copy for each replica, and converts them under the faults.
    { isEnabled: seed % 2 === 0, cacheBytes: 100_000 },
    async (cluster) => {
      const { random } = cluster
      await cluster.write("a", 18)
      if (seed % 2 === 1) for (const { nodeId } of cluster.nodes) await cluster.restart(nodeId, { isEnabled: true })
      const failing = random.pick([0, 0.1, 0.3])
      cluster.treat = ({ key }) => {
        // Only the shared tier deletes an upload that arrives late.
        const possible = storeFaults.filter((fault) => fault !== "late" || key.startsWith("shared/"))
        return random.chance(failing) ? random.pick(possible) : random.pick([4, 4, 50, 400])
      }
      for (let round = 0; round < 10; round++) {
        const name = random.pick(["a", "a", "b"])
        await cluster.write(name, random.int(1, 14))
        const node = cluster.node(random.pick([cluster.group.primary, ...cluster.group.replicas]))
        const fault = random.pick(["crash", "blackout", "failover", "pause", "move", "trim", "remove", "read"] as const)
        if (fault === "crash") await cluster.restart(node.nodeId)
        else if (fault === "blackout") await Promise.all(cluster.nodes.map(({ nodeId }) => cluster.restart(nodeId)))
        else if (fault === "failover") cluster.failOver()
        else if (fault === "remove") await cluster.remove(name)
        else if (fault === "read") await cluster.expectRecords()
        else if (fault === "trim") {
          const end = await cluster.onShard(name, async (shard) => shard.committedOffset())
          await cluster.trim(name, random.int(0, end))
        } else if (fault === "move") {
          const first = random.int(0, 3)
          await cluster.place(...Array.from({ length: random.pick([1, 3, 3]) }, (_, at) => ((first + at) % 4) + 1))
        } else {
          node.host.process.pause()
          if (node === cluster.primary && cluster.group.replicas.length > 1) cluster.failOver()
          cluster.objects.world.root.post(() => node.host.process.resume(), random.int(100, 3000))
        }
      }
      await cluster.sleep(3000)
      await verify(cluster)
    },
    seed
  )

it("loses no record and leaks no object under random faults", async () => {
  for (let seed = 1; seed <= (isFull ? 100 : 2); seed++) await chaos(seed).catch(labelled(`seed ${seed}`))
})
