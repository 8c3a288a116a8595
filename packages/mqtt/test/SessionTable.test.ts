import { partSizeMax } from "@effectmq/runtime/collections/LargeMap"
import { expect, it } from "vitest"
import { SessionTable } from "../src/sessions/SessionTable.js"

const tableOf = (count: number) => {
  const table = new SessionTable<{ clientId: string }>()
  for (let at = 0; at < count; at++) table.add({ clientId: String(at) })
  return table
}

const idsOf = (table: SessionTable<{ clientId: string }>) => Array.from(table.values(), ({ clientId }) => clientId)

it("a small table keeps the order of insertion when a slot is used again", () => {
  const table = tableOf(3)
  table.delete("0")
  table.delete("0")
  table.add({ clientId: "a" })
  table.add({ clientId: "b" })
  expect(idsOf(table)).toEqual(["1", "2", "a", "b"])
  expect([table.size, table.get("0"), table.get("a"), table.has("b")]).toEqual([4, undefined, { clientId: "a" }, true])
})

it("a large table is scanned in the order of creation", () => {
  expect(idsOf(tableOf(partSizeMax + 1000)).every((id, at) => id === String(at))).toBe(true)
})

it.each([10, partSizeMax + 1000])("finds each of %i sessions once while they are replaced", (count) => {
  const table = tableOf(count)
  const found: Array<string> = []
  for (const { clientId } of table.values()) {
    if (clientId.startsWith("new")) continue
    found.push(clientId)
    table.delete(clientId)
    if (found.length % 2 === 0) table.add({ clientId: `new-${clientId}` })
  }
  expect([found.length, new Set(found).size, table.size]).toEqual([count, count, count / 2])
  for (const { clientId } of table.values()) table.delete(clientId)
  table.add({ clientId: "last" })
  expect(idsOf(table)).toEqual(["last"])
})

it("the scan of a large table leaves out a deleted session", () => {
  const table = tableOf(partSizeMax + 1000)
  table.delete("1")
  const ids = idsOf(table)
  expect([ids.length, ids.slice(0, 2)]).toEqual([table.size, ["0", "2"]])
})
