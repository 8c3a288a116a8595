/** Several processes told as one. */
import { expect, it } from "vitest"
import { by } from "../src/http/ListOrder.js"
import { together } from "../src/forwarding/OtherNodes.js"
import { sumHistory, sumMetrics } from "../src/monitoring/sumFigures.js"

it("adds up what counts and keeps the largest of what takes time", () => {
  const text = (count: number, seconds: number, label: string) =>
    `# HELP a_total Things\n# TYPE a_total counter\na_total{kind="${label}"} ${count}\na_total ${count}\n\n` +
    `# HELP up_seconds Time\n# TYPE up_seconds gauge\nup_seconds ${seconds}\n`
  expect(sumMetrics([text(2, 9, "x"), text(3, 4, "y")])).toBe(
    '# HELP a_total Things\n# TYPE a_total counter\na_total{kind="x"} 2\na_total 5\na_total{kind="y"} 3\n\n' +
      "# HELP up_seconds Time\n# TYPE up_seconds gauge\nup_seconds 9\n"
  )
})

it("counts retained messages once, since each process has all of them", () => {
  const text = "# TYPE effectmq_messaging_retained_messages gauge\neffectmq_messaging_retained_messages 7\n"
  expect(sumMetrics([text, text])).toBe(text)
})

it("adds up the newest samples of each", () => {
  const sample = (atMs: number, connections: number) => ({
    atMs,
    messagesIn: 1,
    messagesOut: 2,
    connections,
    residentMemoryBytes: 10
  })
  const summed = sumHistory([sample(1, 1), sample(2, 2)], [[sample(3, 5)]])
  expect(summed.map(({ connections }) => connections)).toEqual([1, 7])
  expect(summed[1]).toMatchObject({ atMs: 2, messagesIn: 2, messagesOut: 4, residentMemoryBytes: 20 })
})

it("puts lists together up to their limit", () => {
  const lists = [
    { sessions: [1, 2], more: false },
    { sessions: [3], more: false }
  ]
  expect(together(lists, 3)).toEqual({ sessions: [1, 2, 3], more: false })
  expect(together(lists, 2)).toEqual({ sessions: [1, 2], more: true })
  expect(together([[1, 2], [3]], 2)).toEqual([1, 2, 3])
})

it("skips no consumer group between two pages", () => {
  const groups = (...names: ReadonlyArray<string>) => names.map((group) => ({ group }))
  expect(
    together(
      [groups("a", "d"), groups("b", "c")],
      2,
      by<{ group: string }>(({ group }) => group)
    )
  ).toEqual(groups("a", "b"))
})

it("puts pages together in the order of client ids", () => {
  const pages = [
    ["a", "d"],
    ["b", "c"]
  ].map((ids) => ({ sessions: ids.map((clientId) => ({ clientId })), more: false }))
  expect(together(pages, 3, true)).toEqual({ sessions: ["a", "b", "c"].map((clientId) => ({ clientId })), more: true })
})
