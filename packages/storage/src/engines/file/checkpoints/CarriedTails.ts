/**
 * Short tails that outlive a checkpoint. They stay in memory, and one shared file keeps them durable in place of the write-ahead log. So a
 * checkpoint costs one sync for all of them. The file is read only at a start and by the scrub.
 *
 * A checkpoint appends the batches that the file lacks. When a third of the file is obsolete, it writes a new file from memory instead.
 *
 * Invariants
 * - The batches of a shard from `stored` to `carried` are in the synced part of the current file.
 * - The file is replaced only after every shard that is not carried in the new one has been flushed.
 * - Carried batches are views of the file's blocks, so they keep no request or journal entry in memory.
 */
import { finishInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { type DiskFile, type DiskService, writeFully } from "../../../disk/Disk.js"
import { openLater } from "../../../disk/backgroundCalls.js"
import { giveBack } from "../../../batches/LentBatch.js"
import type { Catalog } from "./Catalog.js"
import type { TailChoice } from "./chooseCarried.js"
import type { FileShard } from "../FileShard.js"
import type { Segment } from "../segments/Segment.js"
import { corrupt } from "../../../disk/StorageFailure.js"
import { BlockBuilder, entryHeaderBytes, forEachEntry, readBlock, tailsFileOf } from "./TailsFile.js"

const blockBytes = 512 * 1024
const shardsPerBlockMax = 4096

export interface CarryingLog {
  readonly disk: DiskService
  readonly audit: { beforeWrite(path: string): void }
  readonly segmentsDirectory: string
  readonly shardsByNumber: ReadonlyMap<number, FileShard>
  readonly tails: { readonly sizeBytes: number }
  discard(segments: ReadonlyArray<Segment>): void
}

function* markCarried({ carried, endOffsets }: TailChoice): Generator<void> {
  for (let at = 0; at < carried.length; at++) {
    carried[at].carried = endOffsets[at]
    if (at % 256 === 0) yield
  }
}

export class CarriedTails {
  file: Segment | undefined
  /** The scrub has found the file damaged, so the next checkpoint replaces it. */
  isDamaged = false
  #generation = 0
  #expiredGeneration = 0

  constructor(readonly log: CarryingLog) {}

  /** The file as the catalog names it. */
  get named(): Catalog["tails"] {
    return this.file && { generation: this.file.generation, sizeBytes: this.file.sizeBytes }
  }

  /** Whether so many of the file's records were removed that a checkpoint should replace it. */
  get isMostlyObsolete(): boolean {
    return this.file !== undefined && this.file.sizeBytes > 2 * this.log.tails.sizeBytes
  }

  /** The next checkpoint writes a new file, which lacks the records of the shards that have been removed or flushed so far. */
  expire(): void {
    this.#expiredGeneration = this.#generation
  }

  /** Puts the carried batches back into the tails of the catalog's shards. Rejects with `corrupt` if the file is damaged. */
  async load({ generation, sizeBytes }: NonNullable<Catalog["tails"]>): Promise<void> {
    const { disk, segmentsDirectory, shardsByNumber } = this.log
    this.#generation = generation
    this.file = tailsFileOf(generation, sizeBytes)
    const path = this.file.logPath(segmentsDirectory)
    const restore = (shardNumber: number, batch: Buffer): void => {
      const shard = shardsByNumber.get(shardNumber)
      if (shard === undefined) return
      if (!shard.replay(batch)) throw corrupt(`a batch in ${path} does not follow what ${shard.name} has`)
      shard.carried = shard.end
    }
    for (let position = 0; position < sizeBytes;) {
      const block = await readBlock(disk, path, position, sizeBytes)
      forEachEntry(block, restore)
      position += block.length
    }
  }

  /** Makes the chosen tails durable. The caller has flushed all others, and lets no flush run meanwhile. */
  async store(choice: TailChoice): Promise<void> {
    const { carried, carriedBytes } = choice
    const { disk, segmentsDirectory } = this.log
    if (carried.length === 0) return this.#replace(undefined)
    const kept = this.isDamaged || !(await this.#isIntact()) ? undefined : this.file
    const isNew = kept === undefined || kept.generation <= this.#expiredGeneration || kept.sizeBytes > 1.5 * carriedBytes
    const target = isNew ? tailsFileOf(++this.#generation) : kept
    try {
      this.log.audit.beforeWrite(target.logPath(segmentsDirectory))
      const file = await openLater(disk, target.logPath(segmentsDirectory), "write")
      const sizeBytes = await this.#write(file, target.sizeBytes, choice).finally(() => disk.close(file))
      if (isNew) await disk.syncDirectory(segmentsDirectory)
      target.sizeBytes = sizeBytes
    } catch (error) {
      if (isNew) this.log.discard([target])
      throw error
    }
    await finishInSteps("storage.carried-tails", markCarried(choice))
    if (!isNew) return
    // The chosen shards may have been removed meanwhile.
    if (target.sizeBytes === 0) this.log.discard([target])
    this.#replace(target.sizeBytes === 0 ? undefined : target)
  }

  /** Appending to a file that another program has removed or truncated would leave a hole in it. */
  async #isIntact(): Promise<boolean> {
    const { disk, segmentsDirectory } = this.log
    const kept = this.file
    if (kept === undefined) return false
    const file = await openLater(disk, kept.logPath(segmentsDirectory), "write")
    try {
      return disk.sizeBytes(file) >= kept.sizeBytes
    } finally {
      disk.close(file)
    }
  }

  #replace(file: Segment | undefined): void {
    if (this.file !== undefined) this.log.discard([this.file])
    this.file = file
    this.isDamaged = false
  }

  /** Writes the batches that the file lacks and syncs them. Returns the new size of the file. */
  async #write(file: DiskFile, start: number, { carried, endOffsets }: TailChoice): Promise<number> {
    const steps = new Steps("storage.carried-tails")
    const firstIndexOf = (shard: FileShard) => (start === 0 ? 0 : shard.tail.indexOf(shard.carried))
    const endIndexOf = (at: number) => (carried[at].removed ? 0 : carried[at].tail.indexOf(endOffsets[at]))
    let position = start
    for (let first = 0, next = 0; first < carried.length; first = next) {
      let entriesBytes = 0
      for (; next < carried.length && next - first < shardsPerBlockMax && entriesBytes < blockBytes; next++) {
        for (let index = firstIndexOf(carried[next]), end = endIndexOf(next); index < end; index++)
          entriesBytes += entryHeaderBytes + carried[next].tail.at(index).length
      }
      if (entriesBytes === 0) {
        await steps.pause()
        continue
      }
      const builder = new BlockBuilder(entriesBytes)
      for (let at = first; at < next; at++) {
        const { number, tail } = carried[at]
        for (let index = firstIndexOf(carried[at]), end = endIndexOf(at); index < end; index++) {
          const batch = tail.at(index)
          tail.substitute(index, builder.add(number, batch))
          giveBack(batch)
        }
      }
      const block = builder.finish(position)
      await writeFully(this.log.disk, file, block, position)
      position += block.length
    }
    if (position > start) await this.log.disk.sync(file)
    return position
  }
}
