/**
 * Runs two equal rounds of objects on new brokers, and compares the heaps after them.
 */
import { readFile, rm } from "node:fs/promises"
import { sleep } from "../processes.mjs"
import { pooled } from "../scale/tasks.mjs"
import { Heap } from "./Heap.mjs"
import { kinds, liveOnce, namePattern } from "./kinds.mjs"
import { startSite } from "./Site.mjs"

/** The longest time for which a cache, a protocol or a tenant's retirement keeps the state of a removed object. */
const keptMs = 135_000

export const measureRounds = async ({ countPerKind, ignoredFields, nodeCount }) => {
  const site = await startSite(nodeCount)
  const live = (first, count, atOnce) =>
    pooled(count * kinds.length, atOnce, (at) => liveOnce(site, kinds[at % kinds.length], first + Math.floor(at / kinds.length)))
  const round = async (number) => {
    await live(number * countPerKind, countPerKind, 8)
    await sleep(keptMs)
    const results = []
    for (const file of await Promise.all(site.nodes.map((node) => node.probe("/snapshot")))) {
      const heap = new Heap(JSON.parse(await readFile(file, "utf8")), ignoredFields)
      await rm(file)
      results.push({ bytesByPath: heap.bytesByPath(4), names: heap.find(namePattern) })
    }
    return results
  }
  try {
    // The first use of a feature loads its code and opens links, so each node first sees both ends of every kind.
    await live(0, 2 * nodeCount, 8)
    const [first, second] = [await round(1), await round(2)]
    return second.map(({ bytesByPath, names }, at) => {
      const growth = new Map(bytesByPath)
      for (const [path, bytes] of first[at].bytesByPath) growth.set(path, (growth.get(path) ?? 0) - bytes)
      return {
        bytesPerObject: [...growth.values()].reduce((sum, bytes) => sum + bytes, 0) / (kinds.length * countPerKind),
        // Bytes that only have a new shortest path appear twice, with opposite signs.
        largestChanges: [...growth].sort((left, right) => Math.abs(right[1]) - Math.abs(left[1])).slice(0, 30),
        reachable: names.map(({ match: [name, serial], path }) => ({ name, path, round: Math.floor(serial / countPerKind) }))
      }
    })
  } finally {
    await site.stop()
  }
}
