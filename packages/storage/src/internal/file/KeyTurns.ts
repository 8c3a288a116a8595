/**
 * A chunk may hold tens of thousands of keys. Whoever goes through them gives the event loop back on the way.
 */
export const keysPerTurn = 2048

export const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
