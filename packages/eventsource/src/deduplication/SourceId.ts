/**
 * The identity of a message that the broker passes on by itself. Every attempt to pass the message on carries the same id, so that its
 * destination recognises a repeat. See `SourceTable`.
 */
import { hash } from "node:crypto"

/** 16 bytes, one in each character. */
export type SourceId = string

export const sourceIdBytes = 16

/** One element for each record of a batch. A record without an id is never a repeat. */
export type BatchSourceIds = ReadonlyArray<SourceId | undefined>

/** An id is assembled here. A slice of the digest would keep the whole digest alive. */
const scratch = new Uint8Array(sourceIdBytes)
const scratchWords = new DataView(scratch.buffer)

/** A digest in a new buffer would cost more than the hash itself, so it is asked for as text. */
const hashIntoScratch = (text: string): void => {
  const digest = hash("sha256", text, "latin1")
  for (let at = 0; at < sourceIdBytes; at++) scratch[at] = digest.charCodeAt(at)
}

/**
 * The parts must be equal for all attempts, also after a crash, and must differ for any two messages, also after a restore. Clients choose
 * some of them, so the hash is cryptographic: one client cannot make the message of another look like a repeat.
 */
export const sourceIdOf = (...parts: ReadonlyArray<string | number>): SourceId => {
  hashIntoScratch(JSON.stringify(parts))
  return sourceIdAt(scratch, 0)
}

/** This is several times as fast as `toString`, which calls native code. */
// biome-ignore format: The arguments are a table.
export const sourceIdAt = (bytes: Uint8Array, at: number): SourceId =>
  String.fromCharCode(
    bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3], bytes[at + 4], bytes[at + 5], bytes[at + 6], bytes[at + 7],
    bytes[at + 8], bytes[at + 9], bytes[at + 10], bytes[at + 11], bytes[at + 12], bytes[at + 13], bytes[at + 14], bytes[at + 15]
  )

const [sequenceStart, positionStart] = [8, 12]

/**
 * Makes the ids of a sender that passes its messages on in the order of their positions, and that a second site can take over. Such an id has
 * 8 bytes of a hash of all parts, 4 of a hash of the sequence's name, and the low 4 bytes of the position.
 */
export const sequenceOfIds = (...name: ReadonlyArray<string>) => {
  const { sequence } = placeInSequenceOf(sourceIdOf(...name))
  const nameJson = JSON.stringify(name)
  return (position: number, ...parts: ReadonlyArray<string>): SourceId => {
    hashIntoScratch(`[${nameJson},${position},${JSON.stringify(parts)}]`)
    scratchWords.setInt32(sequenceStart, sequence)
    scratchWords.setInt32(positionStart, position)
    return sourceIdAt(scratch, 0)
  }
}

const int32At = (id: SourceId, at: number): number =>
  (id.charCodeAt(at) << 24) | (id.charCodeAt(at + 1) << 16) | (id.charCodeAt(at + 2) << 8) | id.charCodeAt(at + 3)

/** Reads an id of `sequenceOfIds`. For other ids, both numbers are arbitrary. */
export const placeInSequenceOf = (id: SourceId) => ({
  sequence: int32At(id, sequenceStart),
  position: int32At(id, positionStart)
})

/** For ids that come from another node or from a program. */
export const isSourceId = (value: unknown): value is SourceId =>
  typeof value === "string" && value.length === sourceIdBytes && !/[\u0100-\uffff]/.test(value)
