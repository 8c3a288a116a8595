/**
 * What an owner lets gather for one group.
 */
const mebibyte = 1024 * 1024

/** A smaller entry gathers more operations until the entry before it is applied. */
export const smallEntryBytes = 64 * 1024
/** An entry of this size is sent before its tick ends. */
export const entryBytes = mebibyte
/** Of unanswered writes: publishers are slowed down. */
export const congestedBytes = 16 * mebibyte
/** Of unanswered writes: further ones are refused. */
export const pendingBytesMax = 64 * mebibyte
