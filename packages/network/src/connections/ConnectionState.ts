/**
 * The states of a `StreamConnection`. A connection only moves to a later state.
 */
export const open = 0
/** `close` was called, and output is still being sent. */
export const closing = 1
/** The carrier was told to end or abort. */
export const ending = 2
export const closed = 3

/** The `sinceMs` of a deadline that begins at the next scan. */
export const fromNextScan = -1
