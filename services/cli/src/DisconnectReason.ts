/**
 * Why a broker ended a connection, in words, and whether it is worth coming back.
 */
interface Reason {
  readonly words: string
  /** The same client may be let in again a moment later. */
  readonly passes: boolean
}

const reasonByCode: Readonly<Record<number, Reason>> = {
  0: { words: "the broker closed it", passes: true },
  // In a CONNACK of MQTT 3.1.1.
  3: { words: "the broker is not available", passes: true },
  128: { words: "the broker gave no reason", passes: true },
  129: { words: "malformed packet", passes: false },
  130: { words: "protocol error", passes: false },
  133: { words: "the client id is not accepted", passes: false },
  134: { words: "wrong user name or password", passes: false },
  135: { words: "not authorized", passes: false },
  136: { words: "the broker is not available", passes: true },
  137: { words: "the broker is busy", passes: true },
  138: { words: "banned", passes: false },
  139: { words: "the broker is shutting down", passes: true },
  141: { words: "keep alive timeout", passes: true },
  142: { words: "another client took over with the same client id", passes: false },
  147: { words: "too many unacknowledged messages", passes: false },
  149: { words: "a packet was too large", passes: false },
  150: { words: "message rate too high", passes: false },
  151: { words: "quota exceeded", passes: false },
  152: { words: "disconnected by an administrator", passes: false },
  156: { words: "use another broker", passes: false },
  157: { words: "the broker has moved", passes: false },
  159: { words: "connection rate exceeded", passes: true }
}

export const disconnectReason = (code: number): Reason => {
  const known = reasonByCode[code]
  return known === undefined
    ? { words: `reason ${code}`, passes: false }
    : { words: code === 0 ? known.words : `${known.words} (${code})`, passes: known.passes }
}
