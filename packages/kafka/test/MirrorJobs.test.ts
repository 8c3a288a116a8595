import { filterRulesId, type JobPosition, sourceJobs, unknownOffset } from "@effectmq/schemas/metadata/SourceJob"
import { expect, it, vi } from "vitest"
import { SourceHistories } from "../src/mirror/history/SourceHistories.js"
import type { MirrorContext } from "../src/mirror/MirrorContext.js"
import { FilterPositions, fitted, inCopiedHistories, limitedToCopy, merged } from "../src/mirror/site/jobPositions.js"
import { PendingPositions } from "../src/mirror/site/PendingPositions.js"
import type { Partition } from "../src/topics/Partition.js"

const known = (offset: number): JobPosition => ({ offset, logId: "0" })
const initial = (offset: number): JobPosition => ({ ...known(offset), isInitial: true })

it("confirms a position of the rules on MQTT filters only when no node is busy with an earlier message", () => {
  const positions = new FilterPositions()
  const ask = (atMs: number, offset: number, busyMs: number, isComplete = true) => {
    const report = { id: filterRulesId, topic: "t", positions: [known(offset)], mayRepeat: true, outputs: [], busyMs }
    return positions.confirm([report], isComplete ? atMs : undefined, atMs + 10)[0].positions[0]
  }
  expect(ask(0, 1, 0)).toEqual(initial(1))
  expect(ask(100, 2, 95)).toEqual(initial(2))
  expect(ask(200, 3, 0, false)).toEqual(initial(3))
  expect(ask(300, 4, 150)).toEqual(known(1))
  expect(ask(400, 5, 0)).toEqual(known(4))
})

it("combines the positions of nodes and of rounds", () => {
  expect(merged("other", [known(5), initial(0), known(7)], [initial(0), known(6)])).toEqual([5, 6, 7].map(known))
  const [before, news] = [
    [initial(unknownOffset), initial(2), known(5), known(5)],
    [initial(3), initial(3), known(4), initial(9)]
  ]
  expect(merged(filterRulesId, before, news)).toEqual([initial(3), initial(2), known(5), known(5)])
})

it("a position that waits for newer outputs goes back to a restore of the source", () => {
  const restored = { logId: "7", earlier: [{ logId: "0", until: 100 }] }
  const news = Array(2).fill({ ...initial(0), ...restored })
  const after = merged("other", [known(50), known(600)], news)
  expect(after).toEqual([50, 100].map((offset) => ({ ...restored, offset })))
  expect(merged("other", after, [news[0], initial(0)])).toEqual(after)
})

it("a waiting position goes back if the reader no longer has its branch or its run", () => {
  const old = { offset: 600, logId: "1", run: "a" }
  const next = { ...initial(0), logId: "17", run: "a" }
  expect(merged("other", [old], [next], [known(9)])).toEqual([next])
  // This node does not read the partition.
  expect(merged("other", [old], [next])).toEqual([old])
  const ofNewRun = { ...next, run: "b", earlier: [{ logId: "1", run: "b", until: 100 }] }
  expect(merged("other", [old], [ofNewRun], [known(9)])).toEqual([{ ...old, offset: 100 }])
  expect(merged("other", [old], [{ ...next, logId: "1", run: "b" }], [known(9)])).toEqual([old])
})

it("limits a position to the copied records until the source reports its new history", () => {
  const history = { historyId: 7, endOffset: 80 }
  const limited = limitedToCopy("other", { offset: 600, logId: "1" }, history)
  expect(limited).toEqual({ offset: 80, logId: "07", earlier: [{ logId: "1", until: 80 }] })
  const reported = { offset: 200, logId: "17", earlier: [{ logId: "1", until: 100 }] }
  expect(merged("other", [limited], [{ ...reported, offset: 0, isInitial: true }])).toEqual([{ ...reported, offset: 80 }])
  for (const kept of [limited, reported, known(600)]) expect(limitedToCopy("other", kept, history)).toBe(kept)
  expect(limitedToCopy(filterRulesId, known(600), history)).toEqual(known(80))
  expect(limitedToCopy(filterRulesId, initial(unknownOffset), history)).toEqual(initial(unknownOffset))
})

it("a position in a history that is not the copied one replaces no position", () => {
  const old = { offset: 20, logId: "1" }
  const restored = { offset: 600, logId: "17", earlier: [{ logId: "1", until: 10 }] }
  const news = inCopiedHistories("other", [...Array(3).fill({ ...restored, historyId: 7 }), restored], [0, 7, null, 0])
  expect(news).toEqual([{ offset: 0, logId: "00", isInitial: true }, restored, restored, restored])
  expect(merged("other", Array(4).fill(old), news)).toEqual([old, restored, restored, restored])
  const ofFilters = inCopiedHistories(filterRulesId, Array(2).fill({ ...known(600), historyId: 7 }), [0, 0])
  expect(merged(filterRulesId, [known(20), initial(20)], ofFilters)).toEqual([known(20), initial(20)])
})

it("limits the positions once if the source's history cannot be read", async () => {
  const run = vi.fn()
  const definitions = { setOf: () => ({ byName: new Map([["m/job/t", { name: "m/job/t" }]]) }) }
  const histories = new SourceHistories({
    isCopying: true,
    identity: { id: "m" },
    host: { run, metadata: { image: () => ({ definitions }) } },
    copiedTopics: () => new Map([["t", { state: { sourceHistories: [7] } }]])
  } as unknown as MirrorContext)
  const partition = { index: 0, topic: { name: "t", topicId: 1, partitions: 1 }, shard: { endOffset: () => 80 } } as Partition
  await histories.store(partition, 7, 80)
  expect(run).not.toHaveBeenCalled()
  for (const denial of Array(2).fill(new Error("denied"))) await histories.store(partition, denial, 80)
  expect(run).toHaveBeenCalledOnce()
})

it("keeps the newest branches that fit into a definition", () => {
  const names = { logId: "1".repeat(32), run: "a".repeat(32) }
  const position = { ...names, offset: 0, earlier: Array.from({ length: 16 }, (_, at) => ({ ...names, until: at + 1 })) }
  expect(fitted([position])).toEqual([position])
  const many = fitted(Array(1024).fill(position))
  expect(many[0].earlier).toEqual(position.earlier.slice(-1))
  expect(JSON.stringify(many).length).toBeLessThan(sourceJobs.valueLengthMax)
})

it("a topic whose copy lags holds back only the positions of the jobs that write it", async () => {
  const pending = new PendingPositions()
  const reports = ["slow", "fast", "*"].map((id) => ({ id, topic: "t", positions: [], mayRepeat: true, outputs: [id] }))
  const round = async (version: number, slowEnd: number) => {
    const ends = ["slow", "fast"].map((topic) => ({ topic, partition: 0, endOffset: version, stableOffset: version }))
    const stored: Array<string> = []
    pending.add({ reports: pending.admissible(reports), ends, version })
    await pending.release(
      async ({ endOffset, topic }) => topic === "fast" || endOffset <= slowEnd,
      async (ready, askedAt) => void stored.push(...ready.map(({ id }) => `${id} ${askedAt}`))
    )
    return stored
  }
  expect(await round(1, 0)).toEqual(["fast 1"])
  expect(await round(2, 0)).toEqual(["fast 2"])
  expect(await round(3, 1)).toEqual(["slow 1", "* 1", "fast 3"])
})

it("a passed-on position of the rules on MQTT filters goes back when the second site has limited it", () => {
  const passedOn = { ...known(100), passedOnIn: "before" }
  const news = [{ ...known(10), passedOnIn: "after" }, known(10)]
  expect(merged(filterRulesId, [passedOn, passedOn], news)).toEqual(news)
})
