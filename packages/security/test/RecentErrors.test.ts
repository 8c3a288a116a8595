import { describe, expect, it } from "vitest"
import { ErrorTable } from "../src/audit/core/ErrorTable.js"

const error = (detail: string, atMs = 1) => ({ atMs, what: "client refused", detail, address: "10.0.0.1" })

describe("the last errors of clients", () => {
  it("are told newest first, and what repeats is one that counts", () => {
    const table = new ErrorTable()
    table.add("default", "a", error("wrong password", 1))
    table.add("default", "a", error("wrong password", 2))
    table.add("default", "a", error("banned", 3))
    table.add("other", "a", error("elsewhere"))
    expect(table.of("default", "a").map(({ atMs, count, detail }) => [detail, count, atMs])).toEqual([
      ["banned", 1, 3],
      ["wrong password", 2, 2]
    ])
    expect(table.all("other").map(({ clientId }) => clientId)).toEqual(["a"])
    expect(table.of("default", "b")).toEqual([])
  })

  it("take bounded memory, whatever clients call themselves and however often they fail", () => {
    const table = new ErrorTable()
    for (let index = 0; index < 50; index++) table.add("default", "loud", error(`${index} ${"x".repeat(5000)}`))
    expect(table.of("default", "loud")).toHaveLength(10)
    expect(table.of("default", "loud")[0]?.detail.length).toBeLessThanOrEqual(500)
    for (let index = 0; index < 10_000; index++) table.add("default", `${index}`, error("x"))
    expect(table.all("default")).toHaveLength(10_000)
    expect(table.of("default", "loud")).toEqual([])
  })
})
