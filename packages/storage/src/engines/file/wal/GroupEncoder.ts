/**
 * Lays out the frames of a group as one write to the current file of the write-ahead log.
 *
 * Invariant: the buffers of a write are valid until the next write is encoded.
 */
import type { DiskWrite } from "../../../disk/DiskWrite.js"
import type { WalFile } from "./WalFiles.js"
import {
  alignFrame,
  type FrameFields,
  frameHeaderSizeBytes,
  frameKind,
  frameSizeBytes,
  walHeaderSizeBytes,
  writeFrameHeader
} from "./WalFrame.js"

export interface FrameSource<E> {
  /** What the log holds for an entry: the entry itself, or a smaller frame that refers to what the owner writes elsewhere. `position`: where its payload goes in the file. */
  frameOf(entry: E, position: number): FrameFields
  /** Whether all that frames refer to is durable. */
  readonly areReferencesSynced: boolean
}

/** Payloads up to this size are copied together; larger ones are written from where they are. */
const copyBytesMax = 16384
const padding = Buffer.alloc(8)
const mark: FrameFields = { kind: frameKind.mark, shardNumber: 0, payload: new Uint8Array(0) }

export class GroupEncoder<E> {
  readonly #slab: Buffer

  constructor(
    private readonly source: FrameSource<E>,
    groupBytesMax: number
  ) {
    this.#slab = Buffer.allocUnsafeSlow(groupBytesMax + 65536)
  }

  encode(group: ReadonlyArray<E>, current: WalFile): DiskWrite {
    const buffers: Array<Uint8Array> = current.position === 0 ? [current.header()] : []
    let slab = this.#slab
    let from = 0
    let at = 0
    let bytes = current.position === 0 ? walHeaderSizeBytes : 0
    for (const entry of group) {
      const referencesSynced = this.source.areReferencesSynced
      const frame = this.source.frameOf(entry, current.position + bytes + frameHeaderSizeBytes)
      const payload = frame.payload
      bytes += frameSizeBytes(payload.length)
      const size = payload.length <= copyBytesMax ? frameSizeBytes(payload.length) : frameHeaderSizeBytes
      if (at + size > slab.length) {
        if (at > from) buffers.push(slab.subarray(from, at))
        slab = Buffer.allocUnsafeSlow(Math.max(this.#slab.length, size))
        from = 0
        at = 0
      }
      writeFrameHeader(slab, at, frame, current.salt, current.durable, referencesSynced)
      at += frameHeaderSizeBytes
      if (payload.length <= copyBytesMax) {
        slab.set(payload, at)
        const end = from + alignFrame(at + payload.length - from)
        for (at += payload.length; at < end; at++) slab[at] = 0
      } else {
        buffers.push(slab.subarray(from, at), payload)
        const pad = alignFrame(payload.length) - payload.length
        if (pad > 0) buffers.push(padding.subarray(0, pad))
        from = at
      }
    }
    if (at > from) buffers.push(slab.subarray(from, at))
    return { file: current.file, buffers, position: current.position }
  }

  /** A frame that only says how far the file is synced. */
  encodeMark(current: WalFile): DiskWrite {
    writeFrameHeader(this.#slab, 0, mark, current.salt, current.durable, this.source.areReferencesSynced)
    return { file: current.file, buffers: [this.#slab.subarray(0, frameHeaderSizeBytes)], position: current.position }
  }
}
