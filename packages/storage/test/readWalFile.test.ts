import { expect, it } from "vitest"
import { writeFully } from "../src/disk/Disk.js"
import { SimulatedDisk } from "../src/disk/SimulatedDisk.js"
import { pieceBytes, readWalFile } from "../src/engines/file/wal/readWalFile.js"

it.each([
  { lastAt: 10, pieces: 1 },
  { lastAt: pieceBytes - 1, pieces: 1 },
  { lastAt: pieceBytes, pieces: 2 },
  { lastAt: 2 * pieceBytes + 1, pieces: 3 },
  { lastAt: 4 * pieceBytes - 1, pieces: 4 }
])("a byte at $lastAt is read although zeros precede it, and the zeros after it are not copied", async ({ lastAt, pieces }) => {
  const content = Buffer.alloc(4 * pieceBytes)
    .fill(7, 0, 5)
    .fill(7, lastAt, lastAt + 1)
  const disk = new SimulatedDisk(() => 0.5)
  disk.makeDirectory("/wal")
  const file = disk.open("/wal/1", "write")
  await writeFully(disk, file, content, 0)
  const { bytes, zerosFrom } = await readWalFile(disk, file, content.length)
  expect([bytes.equals(content), zerosFrom]).toEqual([true, pieces * pieceBytes])
})
