/** Merges of the object engine through crashes, pauses, takeovers, outages and deletions, on simulated time. */
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { expect, it } from "vitest"
import { ObjectCluster } from "./ObjectCluster.js"
import { storeFaults } from "./ObjectSupport.js"
import { ObjectWorld } from "./ObjectWorld.js"

const isFull = process.env.EFFECTMQ_TEST_FULL === "1"
const timeout = isFull ? 3_600_000 : 120_000

const labelled = (label: string) => (error: Error) => {
  error.message = `${label}: ${error.message}`
  throw error
}

const chaos = (seed: number): Promise<void> => {
  const objects = new ObjectWorld(seed)
  const { world } = objects
  const cluster = new ObjectCluster(objects)
  const random = new SeededRandom(seed, 7)
  const pick = <A>(items: ReadonlyArray<A>): A => items[random.int(0, items.length - 1)] as A
  const running = () => cluster.nodes.filter(({ process }) => process.alive && !process.paused)
  const addTopic = () => cluster.addTopic(pick(running()), pick([20, 20, 150, 700]))
  return world.run(async () => {
    for (let count = 0; count < 2; count++) await cluster.addNode()
    for (let count = 0; count < 5; count++) addTopic()
    const [failing, slow] = [pick([0, 0.02, 0.08]), pick([0, 0.03, 0.1])]
    let outageEndMs = 0
    objects.treat = () => {
      if (world.nowMs < outageEndMs) return "error"
      if (random.chance(failing)) return pick(storeFaults)
      return random.chance(slow) ? random.int(50, 900) : random.int(1, 20)
    }
    for (let round = 0; round < 8; round++) {
      await world.sleep(random.int(200, 3000))
      const node = pick(running())
      const fault = pick(["kill", "stop", "drain", "pause", "move", "move", "outage", "delete", "resume"] as const)
      if (fault === "outage") outageEndMs = world.nowMs + random.int(100, 4000)
      else if (fault === "move") cluster.give(pick(cluster.liveTopics), node)
      else if (fault === "resume") for (const { process } of cluster.nodes) process.resume()
      else if (fault === "delete") {
        cluster.delete(pick(cluster.liveTopics))
        addTopic()
      } else if (fault === "drain") {
        // The node stops gracefully with appends waiting, while another node seals its log.
        cluster.failOver(node, await cluster.addNode())
        await world.sleep(random.int(0, 400))
        await node.process.stop()
      } else {
        if (fault === "stop") await node.process.stop()
        else node.process[fault]()
        cluster.failOver(node, await cluster.addNode())
      }
    }
    await cluster.verify()
  })
}

it("loses no record and leaks no object under random faults", { timeout }, async () => {
  for (let seed = 1; seed <= (isFull ? 300 : 3); seed++) await chaos(seed).catch(labelled(`seed ${seed}`))
})

const sweepFaults = ["kill", "pause", "takeover", "drain", "delete", ...storeFaults] as const

/** Applies a fault at the nth request that the first node makes for merging. Returns the keys of all those requests. */
const withFault = (nth: number, fault: (typeof sweepFaults)[number]): Promise<ReadonlyArray<string>> => {
  const objects = new ObjectWorld()
  const { world } = objects
  const cluster = new ObjectCluster(objects)
  return world.run(async () => {
    const [first, second] = [await cluster.addNode(), await cluster.addNode()]
    for (const valueBytes of [20, 150, 700]) cluster.addTopic(first, valueBytes)
    await world.sleep(100)
    const requests: Array<string> = []
    objects.treat = ({ key, node, verb }) => {
      const isAppend = verb === "put" && /\/\d{12}$/.test(key)
      if (node !== first || isAppend || requests.push(`${verb} ${key}`) !== nth) return undefined
      if (fault === "kill" || fault === "pause") {
        first.process[fault]()
        world.root.post(() => cluster.failOver(first, second))
      } else if (fault === "drain") {
        cluster.failOver(first, second)
        world.root.post(() => void first.process.stop(), 100)
      } else if (fault === "takeover") cluster.give(cluster.topics[nth % 3], second)
      else if (fault === "delete") cluster.delete(cluster.topics[nth % 3])
      else return fault
      // The request is still on its way while the other node takes over, or while the topic is removed.
      return nth % 2 === 0 ? 300 : undefined
    }
    await world.sleep(2500)
    const seen = [...requests]
    await cluster.verify()
    return seen
  })
}

it("loses no record and leaks no object, whichever request of a merge meets whichever fault", { timeout }, async () => {
  const requests = await withFault(0, "error")
  for (const kind of [/put .*\/s1-/, /put .*\/s2-/, /put segments/, /put manifests/, /put .*checkpoint/, /get /, /deleteMany/])
    expect(requests).toContainEqual(expect.stringMatching(kind))
  const cases = requests.flatMap((_, index) => sweepFaults.map((fault) => [index + 1, fault] as const))
  for (let at = 0; at < cases.length; at += isFull ? 1 : 71) {
    const [nth, fault] = cases[at]
    await withFault(nth, fault).catch(labelled(`${fault} at request ${nth}, ${requests[nth - 1]}`))
  }
})
