/**
 * What the file engine does, and does not wait for, while its disk is slow.
 */
import { execFileSync } from "node:child_process"
import { closeSync, constants, mkdtempSync, openSync, promises, rmSync, unlinkSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { env } from "node:process"
import { inThreadPool } from "@effectmq/runtime/scheduler/ThreadPool"
import { DiskError, type DiskFile } from "@effectmq/storage/disk/Disk"
import { DiskWatchdog } from "../src/disk/DiskWatchdog.js"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { expect, it, onTestFinished, vi } from "vitest"
import { codecOf } from "../src/batches/Codecs.js"
import { openLater } from "../src/disk/backgroundCalls.js"
import { CommitThread } from "../src/disk/CommitThread.js"
import { append, batchOf, plainOptions, put, readAll, run, startBare, until } from "./Support.js"

const os: ShardOptions = { ...plainOptions, durability: "os" }
const record = (value: string) => [{ key: "k", value }]
const valuesOf = async (shard: Shard) => (await readAll(shard)).map(({ value }) => value)

class GatedDisk extends SimulatedDisk {
  logSyncs = 0
  /** While it is set, each sync of the log waits here, and fails if it is given an error. */
  held: Array<(error?: DiskError) => void> | undefined
  hasNoSpaceFor = (_file: DiskFile, _buffer: Uint8Array) => false

  override async sync(file: DiskFile): Promise<void> {
    if (!file.path.endsWith(".wal")) return super.sync(file)
    this.logSyncs++
    const { held } = this
    await super.sync(file)
    if (held !== undefined)
      await new Promise<void>((resolve, reject) => held.push((error) => (error ? reject(error) : resolve())))
  }

  override write(file: DiskFile, buffer: Uint8Array, position: number): Promise<number> {
    return this.hasNoSpaceFor(file, buffer)
      ? Promise.reject(new DiskError("ENOSPC", "no space"))
      : super.write(file, buffer, position)
  }
}

/** A power loss takes all that was not synced. */
const started = async () => {
  const disk = new GatedDisk(() => 0.1)
  const running = await startBare(disk, { walFileBytes: 65_536, largeBatchBytes: 500 })
  onTestFinished(running.close)
  const [synced, unsynced] = [await running.open("synced"), await running.open("unsynced", os)]
  await append(synced, record("first"))
  await running.fileLog.checkpoint()
  const afterPowerLoss = async (topic: string) => {
    const restarted = await startBare(disk.restarted("lost"), { walFileBytes: 65_536 })
    return valuesOf(await restarted.open(topic)).finally(restarted.close)
  }
  const holdSync = async () => {
    const held: NonNullable<GatedDisk["held"]> = (disk.held = [])
    const appended = append(synced, record("held"))
    await until(() => held.length === 1)
    disk.held = undefined
    return { appended, release: held[0] }
  }
  return { ...running, afterPowerLoss, disk, holdSync, synced, unsynced }
}

it("stores an append that needs no sync while a sync runs, and gives a later synced one a sync of its own", async () => {
  const { afterPowerLoss, holdSync, synced, unsynced } = await started()
  const { appended, release } = await holdSync()
  const later = append(synced, record("later"))
  await append(unsynced, record("applied"))
  expect(synced.committedOffset()).toBe(1)
  release()
  await Promise.all([appended, later])
  expect([await afterPowerLoss("synced"), await afterPowerLoss("unsynced")]).toEqual([["first", "held", "later"], ["applied"]])
})

it("refuses what was written during a sync that fails", async () => {
  const { holdSync, synced, unsynced } = await started()
  const { appended, release } = await holdSync()
  const later = append(synced, record("later"))
  await append(unsynced, record("applied"))
  release(new DiskError("EIO", "broken"))
  const refusal = { status: "rejected", reason: { reason: "fenced", isOutcomeUnknown: true } }
  expect(await Promise.allSettled([appended, later])).toMatchObject([refusal, refusal])
})

it("acknowledges the entries before a write that finds no space during a sync, and takes back only that write", async () => {
  const { afterPowerLoss, disk, holdSync, synced, unsynced } = await started()
  const { appended, release } = await holdSync()
  const written = append(synced, record("written"))
  await append(unsynced, record("applied"))
  let hasFailed = false
  disk.hasNoSpaceFor = (_, buffer) => Buffer.from(buffer).includes("refused") && (hasFailed = true)
  const refused = Promise.allSettled([append(synced, record("refused")), append(unsynced, record("refused"))])
  await until(() => hasFailed)
  release()
  await Promise.all([appended, written])
  expect(await refused).toMatchObject(Array(2).fill({ reason: { reason: "full", isOutcomeUnknown: false } }))
  expect(await afterPowerLoss("synced")).toEqual(["first", "held", "written"])
})

it("puts large batches into the log if their segment has no space", async () => {
  const { afterPowerLoss, disk, fileLog, synced } = await started()
  const values = ["a", "b", "c", "d"].map((letter) => letter.repeat(600))
  await append(synced, record(values[0]))
  await append(synced, record(values[1]))
  disk.hasNoSpaceFor = ({ path }, buffer) => path.endsWith(".log") && Buffer.from(buffer).includes("ddd")
  await Promise.all(values.slice(2).map((value) => append(synced, record(value))))
  disk.hasNoSpaceFor = () => false
  expect(await afterPowerLoss("synced")).toEqual(["first", ...values])
  await fileLog.checkpoint()
  expect(await afterPowerLoss("synced")).toEqual(["first", ...values])
})

it("lets a checkpoint and the trims of a journal share the sync of the next entry", async () => {
  const { afterPowerLoss, disk, open, synced, unsynced } = await started()
  const journal = await open("journal", { ...plainOptions, syncsAlone: true })
  await Promise.all([append(journal, record("applied")), append(unsynced, record("applied"))])
  const { logSyncs } = disk
  // The wait for a later entry must not end, however slow the machine is.
  const timers = vi.spyOn(globalThis, "setTimeout").mockImplementation((() => undefined) as never)
  onTestFinished(() => timers.mockRestore())
  const waiting = [put(synced, batchOf(record("checkpoint")), { canWait: true }), run(journal.trim(1))]
  await run(unsynced.trim(1, { isJournaled: true }))
  timers.mockRestore()
  expect(disk.logSyncs).toBe(logSyncs)
  await Promise.all([append(journal, record("next")), ...waiting])
  expect(disk.logSyncs).toBe(logSyncs + 1)
  await put(synced, batchOf(record("alone")), { canWait: true })
  expect(await afterPowerLoss("synced")).toEqual(["first", "checkpoint", "alone"])
})

it("makes no synchronous write for appends and checkpoints", async () => {
  const { disk, engine, synced, unsynced } = await started()
  const writev = vi.spyOn(disk, "writev")
  for (let round = 0; round < 100; round++) await append(round % 2 ? synced : unsynced, record("v".repeat(20 * round)))
  await run(engine.clean)
  expect(writev).not.toHaveBeenCalled()
})

/** Opening a named pipe for reading blocks a thread until a writer comes, as a call to a disk that hangs would. */
const hangingFolder = () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-slow-"))
  const pipe = join(folder, "pipe")
  execFileSync("mkfifo", [pipe])
  const release = async (calls: Promise<unknown>) => {
    const writer = openSync(pipe, constants.O_RDWR)
    await calls.finally(() => closeSync(writer))
  }
  onTestFinished(() => {
    // If a pipe was the last file that Node has looked at, it stops resolving symbolic links, and the next test file loads modules twice.
    unlinkSync(pipe)
    rmSync(folder, { recursive: true })
  })
  return { folder, pipe, release }
}

it("commits a log in regular use while Node's thread pool is blocked, and reports the errors of each call", async () => {
  const { folder, pipe, release } = hangingFolder()
  const disk = NodeDisk.make
  const [file, witness, readOnly] = [
    disk.open(join(folder, "log"), "write"),
    disk.open(join(folder, "witness"), "write"),
    disk.open(join(folder, "log"), "read")
  ]
  const thread = new CommitThread(disk, 1024)
  onTestFinished(() => thread.close().then(() => [file, witness, readOnly].forEach(disk.close)))
  const writeOf = (target: DiskFile, text: string) => ({
    file: target,
    buffers: [...text].map((one) => Buffer.from(one)),
    position: 1
  })
  while (!thread.isStarted) await thread.run({ file })

  const threads = Number(env["UV_THREADPOOL_SIZE"] ?? 4)
  const blocked = Promise.all(Array.from({ length: threads }, () => openLater(disk, pipe, "read").then(disk.close)))
  const written = vi.fn()
  try {
    expect(await thread.run({ file, write: writeOf(file, "log"), written, witness: writeOf(witness, "seen") })).toEqual({
      isSynced: true
    })
    expect(
      await thread.run({ file: readOnly, write: writeOf(readOnly, "no"), written, witness: writeOf(witness, "lie") })
    ).toEqual({ isSynced: false })
    expect(await thread.run({ file, witness: writeOf(readOnly, "no") })).toMatchObject({
      isSynced: true,
      witnessError: { code: "EIO" }
    })
  } finally {
    await release(blocked)
  }
  expect(written.mock.calls).toMatchObject([[undefined], [{ code: "EIO" }]])
  expect(await Promise.all([file, witness].map(({ path }) => promises.readFile(path, "latin1")))).toEqual(["\0log", "\0seen"])
})

it("writes and syncs while long calls ask for more threads than the pool has", async () => {
  const { folder, pipe, release } = hangingFolder()
  const disk = NodeDisk.make
  const file = disk.open(join(folder, "segment"), "write")
  onTestFinished(() => disk.close(file))
  const kinds = Array.from({ length: 300 }, (_, index) => (["hash", "lookup", "read"] as const)[index % 3])
  const blocked = Promise.all(kinds.map((kind) => inThreadPool(kind, () => openLater(disk, pipe, "read")).then(disk.close)))
  const ended = vi.fn()
  const bytes = Buffer.alloc(1)
  const waiting = [disk.read(file, bytes, 0), codecOf("gzip").pack(bytes)].map((call) => call.then(ended))
  try {
    await disk.write(file, bytes, 0)
    await disk.sync(file)
    expect(ended).not.toHaveBeenCalled()
  } finally {
    await release(Promise.all([blocked, ...waiting]))
  }
})

it("takes a disk for hanging while one call below the directory stays pending for four ticks", async () => {
  const { folder, pipe, release } = hangingFolder()
  const disk = NodeDisk.make
  const changes: Array<unknown> = []
  const watchdog = new DiskWatchdog(
    () => [disk.oldestCall?.(folder)],
    (call) => changes.push(call)
  )
  const opened = openLater(disk, pipe, "read").then(disk.close)
  for (let ticks = 0; ticks < 3; ticks++) watchdog.tick()
  watchdog.check()
  const [early, elsewhere] = [watchdog.hangingCall, disk.oldestCall?.(folder.slice(0, -1))]
  watchdog.tick()
  await release(opened)
  watchdog.check()
  expect([early, elsewhere, ...changes]).toEqual([undefined, undefined, { action: "open", path: pipe }, undefined])
})
