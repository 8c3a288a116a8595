import { expect, it, vi } from "vitest"
import { FileHandles } from "../src/engines/file/segments/FileHandles.js"
import { SimulatedDisk } from "../src/disk/SimulatedDisk.js"
import { seeded } from "./Support.js"

it("very many reads take turns in order, also if some fail, and hold up no write", async () => {
  const disk = new SimulatedDisk(seeded(1))
  disk.makeDirectory("/data")
  const paths = Array.from({ length: 1000 }, (_, at) => `/data/${at}`)
  const existing = paths.filter((_, at) => at % 3 !== 0)
  for (const path of existing) disk.close(disk.open(path, "write"))
  const [open, close] = [vi.spyOn(disk, "open"), vi.spyOn(disk, "close")]
  const openCount = () => open.mock.results.filter(({ type }) => type === "return").length - close.mock.calls.length
  const handles = new FileHandles(disk, 4)
  let answer = () => {}
  const answered = new Promise<void>((resolve) => (answer = resolve))
  const begun: Array<string> = []
  const read = (path: string) =>
    handles.use(path, "read", () => {
      begun.push(path)
      return answered
    })
  const reads = Promise.allSettled(paths.map(read))
  await vi.waitFor(() => expect(openCount()).toBe(32))
  expect(await handles.use("/data/written", "write", async () => begun.length)).toBe(32)

  await handles.close()
  answer()
  await reads
  expect(begun).toEqual(existing)
  expect(openCount()).toBe(0)
})
