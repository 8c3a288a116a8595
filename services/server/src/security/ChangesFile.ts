/**
 * Keeps the recent changes of a node in the file `changes` of its data directory. Each line is one change as JSON. With encryption at rest,
 * it is an envelope of that in Base64.
 *
 * Lines are appended without a sync, so they survive the end of the process, and a power loss may cost the newest. The file is rewritten
 * at the first change after a start, after a failed write, and when it has twice as many lines as are kept.
 */
import { join } from "node:path"
import { ChangeSummary } from "@effectmq/schemas/admin/Changes"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as RecentChanges from "@effectmq/security/RecentChanges"
import { Disk, readWhole, replaceWhole, writeFully } from "@effectmq/storage/disk/Disk"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Machine from "../Machine.js"
import { currentKeyring } from "../storage/Encryption.js"

const context = Buffer.from("the recent changes")
/** A disk that hangs must not hold up an answer, or the stop of the node. */
const waitMsMax = 2_000

const open = Effect.fnUntraced(function* (settings: Settings) {
  const disk = yield* Disk
  const keyring = yield* currentKeyring(settings)
  const run = Effect.runSyncWith(yield* Effect.context<never>())
  const path = join(settings["data.dir"], "changes")
  const warning = (text: string, error: unknown) => Effect.annotateLogs(Effect.logWarning(text), { path, error: String(error) })

  const lineOf = (change: ChangeSummary): string => {
    const json = JSON.stringify(change)
    return `${keyring?.encrypt("", context, Buffer.from(json)).toString("base64") ?? json}\n`
  }
  const jsonOf = (line: string): Effect.Effect<string> =>
    keyring === undefined || line.startsWith("{")
      ? Effect.succeed(line)
      : Effect.match(keyring.decrypt(context, Buffer.from(line, "base64")), { onFailure: () => "", onSuccess: String })

  const text = yield* Effect.tryPromise(async () => (await readWhole(disk, path))?.toString() ?? "").pipe(
    Effect.catch(({ cause }) => Effect.as(warning("the recent changes cannot be read", cause), ""))
  )
  const lines = text.split("\n").filter((line) => line.trim() !== "")
  const decode = Schema.decodeUnknownOption(Schema.fromJsonString(ChangeSummary))
  const loaded = (yield* Effect.forEach(lines, jsonOf)).flatMap((json) => Option.toArray(decode(json)))
  if (loaded.length < lines.length)
    yield* warning("some recent changes are damaged, and are left out", lines.length - loaded.length)

  /** Undefined while the file has to be rewritten. */
  let written: { lineCount: number; sizeBytes: number } | undefined
  let waiting: Array<ChangeSummary> = []
  let writing = Promise.resolve()
  const write = async (kept: ReadonlyArray<ChangeSummary>): Promise<void> => {
    const [added, before] = [waiting, written]
    waiting = []
    written = undefined
    if (before === undefined || added.length > kept.length || before.lineCount + added.length > 2 * kept.length) {
      const [whole, lineCount] = [kept.map(lineOf).join(""), kept.length]
      await replaceWhole(disk, path, whole)
      written = { lineCount, sizeBytes: Buffer.byteLength(whole) }
      return
    }
    const bytes = Buffer.from(added.map(lineOf).join(""))
    const file = disk.open(path, "write")
    await writeFully(disk, file, bytes, before.sizeBytes).finally(() => disk.close(file))
    written = { lineCount: before.lineCount + added.length, sizeBytes: before.sizeBytes + bytes.length }
  }
  const writeLater = (kept: ReadonlyArray<ChangeSummary>): void => {
    writing = writing.then(() => write(kept)).catch((error) => run(warning("the recent changes cannot be stored", error)))
  }
  if (keyring !== undefined && lines.some((line) => line.startsWith("{"))) writeLater(loaded)

  const stored = Effect.promise(() => writing).pipe(Effect.interruptible, Effect.timeoutOption(waitMsMax), Effect.asVoid)
  yield* Effect.addFinalizer(() => stored)
  const store: RecentChanges.ChangeStore = {
    loaded,
    append: (change, kept) => {
      // More than `kept` cause a rewrite, so the further ones are not needed.
      if (waiting.length <= kept.length && waiting.push(change) === 1) writeLater(kept)
    },
    stored
  }
  return store
})

/** It needs what `Encryption.keyring` provides. */
export const layer = (settings: Settings): Layer.Layer<RecentChanges.RecentChanges> =>
  Layer.provide(RecentChanges.layerStored(open(settings)), Machine.disk)
