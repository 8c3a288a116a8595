/**
 * The reasons to stop reading from a client, as bits for `Connection.pause`.
 */
export const pauseFor = { login: 1, acknowledgements: 2, rate: 4, move: 8, shutdown: 16 } as const
