import { execFile } from "node:child_process"
import process from "node:process"
import { promisify } from "node:util"
import { expect, it } from "vitest"

/** Frees two of every five objects, and prints the share of the heap's pages that is in use after ten collections. It imports the built module. */
const script = `
  import { cachedDataVersionTag, getHeapSpaceStatistics } from "node:v8"
  import { collectGarbage } from "${new URL("../dist/memory/collectGarbage.js", import.meta.url)}"
  let objects = Array.from({ length: 500_000 }, (_, at) => ({ at, values: [at, at, at, at] }))
  collectGarbage()
  objects = objects.filter((_, at) => at % 5 < 3)
  const tag = cachedDataVersionTag()
  for (let count = 0; count < 10; count++) collectGarbage()
  const old = getHeapSpaceStatistics().find(({ space_name }) => space_name === "old_space")
  console.log(JSON.stringify([old.space_used_size / old.space_size, tag === cachedDataVersionTag(), objects.length]))
`

it("gives partly filled pages of the heap back, and leaves V8's flags as they were", async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", script])
  const [usedShare, hasSameFlags] = JSON.parse(stdout)
  expect(usedShare).toBeGreaterThan(0.8)
  expect(hasSameFlags).toBe(true)
})
