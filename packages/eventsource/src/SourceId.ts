/**
 * The identity of a message that the broker passes on by itself. Every attempt to pass the message on carries the same id, so that its
 * destination recognises a repeat. See `SourceTable`.
 */
import { createHash } from "node:crypto"

/** 16 bytes, one in each character. */
export type SourceId = string

export const sourceIdBytes = 16

/** One element for each record of a batch. A record without an id is never a repeat. */
export type BatchSourceIds = ReadonlyArray<SourceId | undefined>

/**
 * The parts must be equal for all attempts, also after a crash, and must differ for any two messages, also after a restore. Clients choose
 * some of them, so the hash is cryptographic: one client cannot make the message of another look like a repeat.
 */
export const sourceIdOf = (...parts: ReadonlyArray<string | number>): SourceId =>
  createHash("sha256").update(JSON.stringify(parts)).digest().toString("latin1", 0, sourceIdBytes)

/** For ids that come from another node or from a program. */
export const isSourceId = (value: unknown): value is SourceId =>
  typeof value === "string" && value.length === sourceIdBytes && !/[\u0100-\uffff]/.test(value)
