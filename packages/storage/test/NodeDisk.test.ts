/**
 * What of the real disk the suites of the engines do not come by.
 */
import { cpSync, existsSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import { addTierWriter } from "@effectmq/storage/tier/writerMarks"
import { afterAll, beforeAll, describe, expect, it } from "vitest"

const disk = NodeDisk.make

describe("directories", () => {
  let folder = ""
  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), "effectmq-disk-"))
  })
  afterAll(() => rmSync(folder, { recursive: true, force: true }))

  it("are made with those above them, and are no matter where they are there", () => {
    for (let time = 0; time < 2; time++) disk.makeDirectory(join(folder, "a", "b", "c"))
    expect(readdirSync(join(folder, "a", "b"))).toEqual(["c"])
    disk.makeDirectory("/")
  })

  it("are recognised as copies by the tier when they were copied, and not when they were renamed", async () => {
    const isCopy = async (name: string) => {
      const writers = await addTierWriter(disk, join(folder, name, "witness", "tier"), "0".repeat(16), join(folder, name))
      return writers.keepsInherited?.()
    }
    expect(await isCopy("original")).toBe(false)
    cpSync(join(folder, "original"), join(folder, "copy"), { recursive: true })
    renameSync(join(folder, "original"), join(folder, "renamed"))
    expect([await isCopy("copy"), await isCopy("renamed")]).toEqual([true, false])
  })

  it("are listed completely in several parts, and a missing one is an error", async () => {
    const names = Array.from({ length: 1100 }, (_, at) => `${at}.log`)
    disk.makeDirectory(join(folder, "many"))
    for (const name of names) writeFileSync(join(folder, "many", name), "")
    expect((await disk.listLater?.(join(folder, "many")))?.toSorted()).toEqual(names.sort())
    await expect(disk.listLater?.(join(folder, "absent"))).rejects.toMatchObject({ code: "ENOENT" })
  })

  it("are not made where a file is in the way", () => {
    writeFileSync(join(folder, "file"), "")
    expect(() => disk.makeDirectory(join(folder, "file"))).toThrow(/cannot make the directory .*file: EEXIST/)
    expect(() => disk.makeDirectory(join(folder, "file", "b", "c"))).toThrow(/ENOTDIR/)
  })

  it.skipIf(!existsSync("/proc/self"))("are given up where the system has no place for one", () => {
    expect(() => disk.makeDirectory("/proc/nothing")).toThrow(/cannot make the directory \/proc\/nothing: ENOENT/)
    expect(() => disk.makeDirectory("/proc/nothing/below")).toThrow(/ENOENT/)
  })
})
