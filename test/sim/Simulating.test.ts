/**
 * The examples that docs/tutorials/simulation.md shows, and the one that docs/architecture/simulation.md links to, compile and run, and their properties hold.
 */
import { readFile } from "node:fs/promises"
import { describe, expect, it } from "vitest"
import { sized } from "../support/Full.js"
import { check } from "./property.example.js"
import { simulate } from "./simulating.example.js"

describe("the example of docs/tutorials/simulation.md", () => {
  it.each([
    ["server.example.ts", "tutorials/simulation.md"],
    ["property.example.ts", "tutorials/simulation.md"]
  ])("is %s", async (file, pagePath) => {
    const [page, example = ""] = await Promise.all(
      [`../../docs/${pagePath}`, file].map(async (path) =>
        (await readFile(new URL(path, import.meta.url), "utf8")).replaceAll('"@effectmq/', '"effectmq/')
      )
    )
    expect(page).toContain(`\`\`\`ts\n${example.trimEnd()}\n\`\`\``)
  })

  it("runs the server through scenarios of fast-check", { timeout: 900_000 }, () => check(sized({ test: 1, full: 10 }), 1))

  it("runs: the ledgers are equal, and have what was added, in order", async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const [first, second, third] = await simulate(seed)
      expect([second, third]).toEqual([first, first])
      expect([...new Set(first)]).toEqual(["one", "two", "three"])
    }
  })
})
