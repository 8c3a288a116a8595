/**
 * Compact collections of source ids. A busy queue gets a numbered id with every message, and hashing and keeping each of them would cost
 * a tenth of its time. So 32 consecutive numbered ids form a block, in which each id is one bit. Other ids are kept individually.
 */
import { isNumbered } from "./NumberedSource.js"
import { type SourceId, sourceIdAt, sourceIdBytes } from "./SourceId.js"

/** Bit n stands for the id whose number is n above that of `first`. */
export interface IdBlock {
  readonly first: SourceId
  bits: number
}

export interface PackedIds {
  /** The ids that are not numbered. */
  readonly sourceIds: Array<SourceId>
  blocks?: Array<IdBlock> | undefined
}

export const idsPerBlock = 32
export const noBlocks: ReadonlyArray<IdBlock> = []
const lastByte = sourceIdBytes - 1

const scratch = new Uint8Array(sourceIdBytes)

const withLastByte = (sourceId: SourceId, byte: number): SourceId => {
  for (let at = 0; at < lastByte; at++) scratch[at] = sourceId.charCodeAt(at)
  scratch[lastByte] = byte
  return sourceIdAt(scratch, 0)
}

/** Consecutive calls mostly ask for the same id or block. They get the same string, whose hash V8 has kept. */
const latest = { sourceId: "", first: "", last: "" }

/** The first id of a numbered id's block, or undefined for any other id. */
const firstIdOfBlock = (sourceId: SourceId): SourceId | undefined => {
  if (sourceId === latest.sourceId) return latest.first
  if (sourceId > latest.last || sourceId < latest.first) {
    if (!isNumbered(sourceId)) return undefined
    const firstByte = sourceId.charCodeAt(lastByte) & -idsPerBlock
    latest.first = withLastByte(sourceId, firstByte)
    latest.last = withLastByte(sourceId, firstByte + idsPerBlock - 1)
  }
  latest.sourceId = sourceId
  return latest.first
}

const bitOf = (sourceId: SourceId): number => 1 << (sourceId.charCodeAt(lastByte) % idsPerBlock)

const idAt = ({ first }: IdBlock, index: number): SourceId => withLastByte(first, first.charCodeAt(lastByte) + index)

export const highestIdOf = (block: IdBlock): SourceId => idAt(block, idsPerBlock - 1 - Math.clz32(block.bits))

export function* idsOf({ blocks, sourceIds }: PackedIds): Generator<SourceId> {
  yield* sourceIds
  for (const block of blocks ?? noBlocks) {
    for (let index = 0; index < idsPerBlock; index++) if ((block.bits & (1 << index)) !== 0) yield idAt(block, index)
  }
}

export const sizeOfBlock = ({ bits }: IdBlock): number => {
  let size = 0
  for (let rest = bits; rest !== 0; rest &= (rest - 1) | 0) size++
  return size
}

export const isAllNumbered = ({ sourceIds }: PackedIds): boolean => sourceIds.length === 0

export const countOf = ({ blocks, sourceIds }: PackedIds): number =>
  (blocks ?? noBlocks).reduce((sum, block) => sum + sizeOfBlock(block), sourceIds.length)

/** A repeated id starts a new block, so `countOf` always grows by one. The weights of the table rely on that. */
export const pushId = (packed: PackedIds, sourceId: SourceId): void => {
  const first = firstIdOfBlock(sourceId)
  if (first === undefined) return void packed.sourceIds.push(sourceId)
  const bit = bitOf(sourceId)
  const { blocks } = packed
  const last = blocks?.[blocks.length - 1]
  if (last?.first === first && (last.bits & bit) === 0) last.bits |= bit
  else if (blocks === undefined) packed.blocks = [{ first, bits: bit }]
  else blocks.push({ first, bits: bit })
}

export const packIds = (sourceIds: ReadonlyArray<SourceId>): PackedIds => {
  const packed: PackedIds = { sourceIds: [], blocks: undefined }
  for (const sourceId of sourceIds) pushId(packed, sourceId)
  return packed
}

export class SourceIdSet {
  /** An id that is not numbered is a key by itself. The entry of `openFirst` may be out of date. */
  private readonly bitsByFirst = new Map<SourceId, number>()
  /** The block that was used last, so that a run of ids needs the map only once. */
  private openFirst = ""
  private openBits = 0
  private openBitsInMap = 0

  has(sourceId: SourceId): boolean {
    const first = firstIdOfBlock(sourceId)
    if (first === undefined) return this.bitsByFirst.has(sourceId)
    return (this.open(first) & bitOf(sourceId)) !== 0
  }

  add(sourceId: SourceId): void {
    const first = firstIdOfBlock(sourceId)
    if (first === undefined) this.bitsByFirst.set(sourceId, 1)
    else this.openBits = this.open(first) | bitOf(sourceId)
  }

  delete(sourceId: SourceId): void {
    const first = firstIdOfBlock(sourceId)
    if (first === undefined) this.bitsByFirst.delete(sourceId)
    else this.openBits = this.open(first) & ~bitOf(sourceId)
  }

  addAll({ blocks, sourceIds }: PackedIds): void {
    for (const sourceId of sourceIds) this.add(sourceId)
    for (const { bits, first } of blocks ?? noBlocks) this.openBits = this.open(first) | bits
  }

  deleteAll({ blocks, sourceIds }: PackedIds): void {
    for (const sourceId of sourceIds) this.delete(sourceId)
    for (const { bits, first } of blocks ?? noBlocks) this.openBits = this.open(first) & ~bits
  }

  /** Makes this block the open one, and returns its bits. */
  private open(first: SourceId): number {
    if (first !== this.openFirst) this.switchTo(first)
    return this.openBits
  }

  private switchTo(first: SourceId): void {
    const { bitsByFirst, openBits, openFirst } = this
    if (openBits !== this.openBitsInMap) {
      if (openBits === 0) bitsByFirst.delete(openFirst)
      else bitsByFirst.set(openFirst, openBits)
    }
    this.openFirst = first
    this.openBits = this.openBitsInMap = bitsByFirst.get(first) ?? 0
  }
}
