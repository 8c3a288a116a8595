/**
 * The records of removed shards leave a backup at once, and the disk of an idle node after a few checks.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import { expect, it } from "vitest"
import { SimulatedDisk } from "../src/disk/SimulatedDisk.js"
import { prepareCopy } from "../src/engines/file/backup/FileLogCopy.js"
import { Erasure } from "../src/engines/file/erasure.js"
import type { FileLog } from "../src/engines/file/FileLog.js"
import { append, idOf, readAll, run, seeded, startBare } from "./Support.js"

const options = { shortTailsMax: 8, walFileBytes: 64 * 1024 }

const pathsWith = (disk: SimulatedDisk, text: string) => disk.paths().filter((path) => disk.content(path).includes(text))

/** The secret is in the write-ahead log, among the carried tails, and in the trimmed part of a journal's segment. */
const withSecret = async () => {
  const disk = new SimulatedDisk(seeded(1))
  const running = await startBare(disk, options)
  const journal = await running.open("journal", { durability: "fsync", cleanup: "delete", syncsAlone: true })
  for (let at = 0; at < 40; at++) await append(await running.open(`t${at}`), [{ key: "k", value: `kept ${at}` }])
  await append(await running.open("leaves"), [{ key: "k", value: "secret" }])
  for (const value of ["secret", "kept entry"]) await append(journal, [{ key: "k", value }])
  await running.fileLog.checkpoint()
  await run(journal.trim(1))
  expect(pathsWith(disk, "secret")).toHaveLength(3)
  return { ...running, disk }
}

const expectKept = async (disk: SimulatedDisk) => {
  const { close, open } = await startBare(disk, options)
  const valuesOf = async (topic: string) => (await readAll(await open(topic))).map(({ value }) => value)
  expect([await valuesOf("t39"), await valuesOf("journal"), await valuesOf("leaves")]).toEqual([["kept 39"], ["kept entry"], []])
  await close()
}

const copyOf = async (log: FileLog, isDeleted?: (id: ShardId) => boolean) => {
  const copy = await prepareCopy(log, { damaged: () => {}, repaired: () => {} }, isDeleted)
  const target = new SimulatedDisk(seeded(2))
  for (const folder of ["/data", "/data/wal", "/data/segments"]) target.makeDirectory(folder)
  for (const file of await copy.capture()) {
    const written = target.open(`/data/${file.path}`, "write")
    target.writev(written, [await file.read(0, file.sizeBytes)], 0)
    target.close(written)
  }
  await copy.release()
  return target
}

const checkThrice = async (erasure: Erasure) => {
  for (let count = 0; count < 3; count++) await erasure.check()
}

it.each([false, true])("an idle log erases a removed shard once; it restarts in between: %s", async (restarts) => {
  const first = await withSecret()
  await run(first.engine.remove(idOf("leaves")))
  if (restarts) await first.close()
  const disk = restarts ? first.disk.restarted("kept") : first.disk
  const { close, fileLog, open } = restarts ? await startBare(disk, options) : first
  await open("journal", { durability: "fsync", cleanup: "delete", syncsAlone: true })
  const erasure = new Erasure(fileLog)
  await checkThrice(erasure)
  expect(pathsWith(disk, "secret")).toEqual([])
  const { walSequence } = fileLog
  await checkThrice(erasure)
  expect(fileLog.walSequence).toBe(walSequence)
  await expectKept(disk.restarted("lost"))
  await close()
})

it("a backup has nothing of a removed shard", async () => {
  const { close, engine, fileLog } = await withSecret()
  await run(engine.remove(idOf("leaves")))
  const copy = await copyOf(fileLog)
  expect(pathsWith(copy, "secret")).toEqual([])
  await Promise.all([expectKept(copy), close()])
})

it("a backup empties a shard that waits for its removal, and the log keeps it", async () => {
  const { close, fileLog, open } = await withSecret()
  const copy = await copyOf(fileLog, ({ topic }) => topic === "leaves")
  expect(pathsWith(copy, "secret")).toEqual([])
  expect(await readAll(await open("leaves"))).toMatchObject([{ value: "secret" }])
  await Promise.all([expectKept(copy), close()])
})
