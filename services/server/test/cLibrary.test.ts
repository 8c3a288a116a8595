import { execFileSync } from "node:child_process"
import process from "node:process"
import { expect, it } from "vitest"

const moduleUrl = new URL("../dist/memory/cLibrary.js", import.meta.url).href

/** One buffer in a thousand stays in use, and keeps the allocator from returning the others by itself. */
const script = `
  import { trimAllocator } from ${JSON.stringify(moduleUrl)}
  const fill = () => Array.from({ length: 20_000 }, () => Buffer.allocUnsafeSlow(4000).fill(1)).filter((_, at) => at % 1000 === 999)
  globalThis.kept = fill()
  for (; process.memoryUsage().arrayBuffers > 1e6; await new Promise(setImmediate)) gc()
  const beforeBytes = process.memoryUsage.rss()
  console.log(JSON.stringify([trimAllocator(), beforeBytes - process.memoryUsage.rss() > 50e6]))
`

it("gives the free pages between buffers back to the system, where the C library is GNU's", () => {
  const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } }
  const isSupported = header.glibcVersionRuntime !== undefined && ["x64", "arm64"].includes(process.arch)
  const output = execFileSync(process.execPath, ["--expose-gc", "--input-type=module", "--eval", script], { encoding: "utf8" })
  expect(JSON.parse(output)).toEqual([isSupported, isSupported])
})
