import { chained, chainProblem } from "@effectmq/schemas/admin/AuditChain"
import { AuditQueue } from "@effectmq/security/audit/core/AuditQueue"
import { expect, it } from "vitest"

const entry = (by: string) => ({ atMs: 1, nodeId: 1, kind: "login", tenant: "default", by })

it("stores or counts every entry, within its limits", () => {
  const queue = new AuditQueue({ waitingMax: 5, differentMax: 3 })
  for (let round = 0; round < 2; round++) {
    for (const by of "aababcdeeb") queue.addOrCount(entry(by))
    queue.summarise()
  }
  const first = queue.oldest(100)
  expect(first.map(({ by, count }) => `${by}${count ?? ""}`)).toEqual(["a", "b", "c", "a2", "b2"])
  queue.remove(first.length)
  expect(queue.oldest(100)).toMatchObject([{ kind: "dropped", count: 13 }])
  expect(queue.firstSequence).toBe(5)
})

it("a chain keeps its stored form, and shows a record that is altered, moved or replaced", () => {
  const first = chained(entry("a"), 0, "")
  expect(first.hash).toBe("f0b8f91cd261267862eeb5ca7b54662201e96460ccce4ca2d8a0ae1387044257")
  const second = chained(entry("b"), 1, first.hash)
  expect(chainProblem(second, 1, first.hash)).toBeUndefined()
  expect(chainProblem({ ...second, by: "c" }, 1, first.hash)).toMatch(/altered/)
  expect(chainProblem(second, 0, "")).toMatch(/removed or moved/)
  expect(chainProblem(second, 1, chained(entry("c"), 0, "").hash)).toMatch(/does not follow/)
})
