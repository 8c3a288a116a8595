/**
 * From the files of a directory to a running log: the catalog, then the frames of the write-ahead log from where the catalog says.
 *
 * Only the carried tails, the log's tail and the batches that it refers to are read; the other files are read when a client needs them.
 * What was never synced and is torn is cut.
 * What was read is made durable before anything is built upon it.
 * Damage to what was synced is reported as `corrupt` and nothing is changed: the answer is a replica or a backup, not less data.
 * The witness says how far the log was synced, so a log that was truncated, zeroed or replaced is not mistaken for one with a torn tail.
 */
import { join } from "node:path"
import { shardIdFromString } from "@effectmq/schemas/ShardId"
import { finishInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { type DiskFile, type DiskService, readFully, writeFully } from "../../../disk/Disk.js"
import type { Reserve } from "../../../disk/DiskReserve.js"
import { EngineWitness } from "../../../disk/EngineWitness.js"
import { type Catalog, loadCatalog, saveCatalog } from "../checkpoints/Catalog.js"
import { FileLog } from "../FileLog.js"
import type { FileLogHooks, FileLogOptions } from "../FileLogOptions.js"
import { definiteError } from "../../../WriteOutcome.js"
import { readWalFile } from "../wal/readWalFile.js"
import { optionsUntilOpened, Replay } from "./Replay.js"
import { corrupt, isNoSpace } from "../../../disk/StorageFailure.js"
import { WalFiles, witnessRecordOf } from "../wal/WalFiles.js"
import { decodeWalHeader, scanWal, type WalHeader, walHeaderSizeBytes } from "../wal/WalFrame.js"
import { readSyncedEnd, type SyncedEnd, witnessAdvice } from "../wal/WalWitness.js"
import { withCatalog } from "../checkpoints/withCatalog.js"

interface FoundFile {
  readonly file: DiskFile
  readonly number: number
  readonly sizeBytes: number
  readonly header: WalHeader | undefined
}

const findWalFiles = async (disk: DiskService, directory: string): Promise<Array<FoundFile>> => {
  const found: Array<FoundFile> = []
  for (const name of disk.list(directory)) {
    if (!/^\d{8}\.wal$/.test(name)) continue
    const file = disk.open(join(directory, name), "write")
    const head = Buffer.alloc(walHeaderSizeBytes)
    const count = await readFully(disk, file, head, 0)
    const header = count < walHeaderSizeBytes ? undefined : decodeWalHeader(head)
    found.push({ file, number: Number(name.slice(0, 8)), sizeBytes: disk.sizeBytes(file), header })
  }
  return found
}

/** Whether anything but a first start that did not get far leaves these files. */
const holdsData = async (
  disk: DiskService,
  found: ReadonlyArray<FoundFile>,
  segmentNames: ReadonlyArray<string>
): Promise<boolean> => {
  if (segmentNames.length > 0) return true
  for (const { file, header, sizeBytes } of found) {
    if (header === undefined || header.sequence === 0) continue
    const { bytes } = await readWalFile(disk, file, sizeBytes)
    let frames = 0
    await scanWal(bytes, header, undefined, () => void frames++)
    if (frames > 0 || header.sequence > 1) return true
  }
  return false
}

/** Throws unless the log has the part that the witness names, in a file of the size that it had. */
const checkWitnessedPart = ({ files }: FileLog, parts: ReadonlyArray<FoundFile>, synced: SyncedEnd): void => {
  const { directory, witness } = files.options
  const part = parts.find(({ header }) => header?.sequence === synced.sequence)
  const path = part?.file.path ?? WalFiles.pathOf(directory, synced.fileNumber)
  const problem =
    part?.header?.salt !== synced.salt
      ? `is deleted, overwritten or outdated: part ${synced.sequence} of the write-ahead log is missing`
      : part.sizeBytes < synced.fileBytes
        ? `is truncated to ${part.sizeBytes} of its ${synced.fileBytes} bytes`
        : undefined
  if (problem !== undefined) throw corrupt(`${path} ${problem}. ${witnessAdvice(witness)}`)
}

const replayFile = async (
  found: FoundFile,
  next: WalHeader | undefined,
  replay: Replay,
  synced: SyncedEnd | undefined
): Promise<number> => {
  const { disk, files } = replay.log
  const header = found.header as WalHeader
  const { bytes: whole, zerosFrom } = await readWalFile(disk, found.file, found.sizeBytes)
  const path = found.file.path
  const part = { path, sequence: header.sequence, bytes: whole }
  const scan = await scanWal(whole, header, next?.previousEnd, (frame) => replay.frame(part, frame), zerosFrom)
  if (scan.damagedAt !== undefined) throw corrupt(`${path} is damaged at ${scan.damagedAt}, in data that was synced`)
  if (header.sequence === synced?.sequence) {
    if (scan.end < synced.position)
      throw corrupt(
        `${path} ends at ${scan.end}, but was synced up to ${synced.position}. ${witnessAdvice(files.options.witness)}`
      )
    replay.checkMissing(synced.sequence, synced.position, false)
  }
  // The end of the last file may be in the system's cache only, left by a process that was killed before a sync, or by a sync that
  // failed, after which the system takes it for synced. It is written once more and synced before anything is built upon it.
  if (next === undefined) {
    await replay.syncReferenced()
    await writeFully(disk, found.file, whole.subarray(0, scan.end), 0)
    await disk.sync(found.file)
  }
  return scan.end
}

function* restore(log: FileLog, catalog: Catalog): Generator<undefined> {
  for (const known of catalog.shards) {
    const id = shardIdFromString(known.name)
    if (id === undefined) throw corrupt(`the catalog names a shard ${known.name}`)
    const shard = log.add(id, known.number, optionsUntilOpened, known.name)
    shard.segments = [...known.segments]
    log.audit.expect(shard, known.segments)
    shard.start = known.startOffset
    shard.stored = known.storedOffset
    shard.committed = shard.stored
    shard.end = shard.stored
    yield
  }
  log.nextShardNumber = catalog.nextShardNumber
  log.walSequence = catalog.walSequence
  log.cuts = catalog.cuts
}

/** The files of the log that count, oldest first and without a gap from the catalog's place on. */
const sequenceOf = (found: ReadonlyArray<FoundFile>, walSequence: number, directory: string): Array<FoundFile> => {
  const missing = (sequence: number) => {
    const unreadable = found.filter(({ header }) => header === undefined).map(({ file }) => file.path)
    const hint = unreadable.length > 0 ? `${unreadable.join(", ")} has no valid header` : `no file in ${directory} has it`
    return corrupt(`part ${sequence} of the write-ahead log is missing: ${hint}`)
  }
  const files = found.filter((one) => (one.header?.sequence ?? 0) >= walSequence)
  files.sort((a, b) => (a.header as WalHeader).sequence - (b.header as WalHeader).sequence)
  files.forEach((one, index) => {
    if (one.header?.sequence !== walSequence + index) throw missing(walSequence + index)
  })
  if (files.length === 0) throw missing(walSequence)
  return files
}

/**
 * Opens the log of a directory, or begins one. The caller holds the directory's lock.
 *
 * Rejects with `StorageError` (`corrupt`) or `DiskError`.
 */
export const recover = async (
  disk: DiskService,
  options: FileLogOptions,
  hooks: FileLogHooks,
  random: () => number,
  reserve?: Reserve
): Promise<FileLog> => {
  const walDirectory = join(options.directory, "wal")
  disk.makeDirectory(walDirectory)
  disk.makeDirectory(join(options.directory, "segments"))
  const witness = new EngineWitness(disk, options.witnessPath)
  const synced = await readSyncedEnd(witness)
  const files = new WalFiles(disk, {
    witness,
    directory: walDirectory,
    fileBytes: options.walFileBytes,
    filesMax: options.walFilesMax,
    random,
    reserve
  })
  const log = new FileLog(disk, options, files, hooks)
  const found = await findWalFiles(disk, walDirectory)
  try {
    await build(log, found, synced)
    witness.onFailure = (cause) => log.wal.fence(cause)
    return log
  } catch (error) {
    if (synced !== undefined) await witness.preserve().catch(() => undefined)
    await witness.close()
    for (const { file } of found) disk.close(file)
    await log.handles.close()
    throw error
  }
}

const build = async (log: FileLog, found: Array<FoundFile>, synced: SyncedEnd | undefined): Promise<void> => {
  const { disk, files, options, segmentsDirectory } = log
  const catalog = await loadCatalog(disk, options.directory)
  if (catalog === undefined) {
    if (await holdsData(disk, found, disk.list(segmentsDirectory)))
      throw corrupt(`there is data in ${options.directory} but no catalog: ${join(options.directory, "catalog")} is missing`)
    if (synced !== undefined)
      throw corrupt(`the files of ${options.directory} are missing. ${witnessAdvice(files.options.witness)}`)
    for (const { file } of found.splice(0)) {
      disk.close(file)
      disk.unlink(file.path)
    }
    await disk.syncDirectory(options.directory)
    await files.prepare().catch((cause) => {
      throw isNoSpace(cause) ? definiteError({ reason: "full", message: files.needs, cause }) : cause
    })
    files.advance()
    await files.writeHeader()
    await withCatalog(log, (empty) => saveCatalog(disk, options.directory, empty))
    return log.recovered([])
  }
  await finishInSteps("storage.recovery", restore(log, catalog))
  if (synced !== undefined && synced.sequence >= catalog.walSequence) checkWitnessedPart(log, found, synced)
  const sequence = sequenceOf(found, catalog.walSequence, files.options.directory)
  await disk.syncDirectory(join(options.directory, "wal"))
  await disk.syncDirectory(segmentsDirectory)
  await disk.syncDirectory(options.directory)
  const auditsNow = log.audit.segmentCount <= options.segmentsCheckedAtStartMax
  await log.audit.requireSizes(auditsNow ? "all" : "state")
  if (catalog.tails !== undefined) await log.carried.load(catalog.tails)
  const lastSequence = catalog.walSequence + sequence.length - 1
  const replay = new Replay(log, catalog, lastSequence)
  const ends: Array<number> = []
  for (const [index, one] of sequence.entries()) ends.push(await replayFile(one, sequence[index + 1]?.header, replay, synced))
  const steps = new Steps("storage.recovery")
  for (const shard of log.shardsByNumber.values()) {
    if (steps.isDue()) await steps.pause()
    shard.replayed()
  }
  log.audit.begin(Array.from(log.large.files(), ({ segment }) => segment).concat(log.carried.file ?? []))
  // On a disk that is short of space, the log may need the room of leftover files.
  if (auditsNow || log.reserve?.isLow() === true) await log.audit.finish()
  for (const [index, one] of sequence.entries()) {
    const { salt, sequence } = one.header as WalHeader
    files.adopt(one.file, one.sizeBytes, one.number, { sequence, salt, durable: ends[index] })
  }
  for (const one of found) {
    if (sequence.includes(one)) continue
    if (one.sizeBytes === options.walFileBytes) files.adopt(one.file, one.sizeBytes, one.number)
    else {
      disk.close(one.file)
      disk.unlink(one.file.path)
    }
  }
  files.last = { sequence: lastSequence, end: ends[ends.length - 1] }
  if (!files.hasSpare() && files.mayGrow) {
    await files.prepare().catch((error) => {
      // Without space the log opens full, for readers.
      if (!isNoSpace(error)) throw error
    })
  }
  // Replayed frames count as synced from now on. After a cut they include a reference whose batch is lost, which the witness must not vouch for.
  if (replay.cuts.length === 0) await files.options.witness.record(witnessRecordOf(files.older[files.older.length - 1]))
  await log.recovered(replay.cuts)
  if (sequence.length > 1) void log.checkpoint()
}
