/**
 * Why a request is refused, and the code for that in each of the two protocols.
 */
const codes = {
  invalid: { remoting: 29, grpc: 40000 },
  name: { remoting: 29, grpc: 40002 },
  group: { remoting: 29, grpc: 40003 },
  message: { remoting: 13, grpc: 40000 },
  tooLarge: { remoting: 13, grpc: 41301 },
  delay: { remoting: 13, grpc: 40012 },
  filter: { remoting: 23, grpc: 40010 },
  noSubscription: { remoting: 24, grpc: 40000 },
  invisibleTime: { remoting: 29, grpc: 40011 },
  receipt: { remoting: 29, grpc: 40013 },
  transaction: { remoting: 604, grpc: 40008 },
  notHeld: { remoting: 604, grpc: 40401 },
  noRequest: { remoting: 1, grpc: 40401 },
  unauthenticated: { remoting: 16, grpc: 40100 },
  denied: { remoting: 16, grpc: 40300 },
  noTopic: { remoting: 17, grpc: 40402 },
  busy: { remoting: 2, grpc: 42900 },
  unavailable: { remoting: 14, grpc: 50001 },
  // SYSTEM_ERROR and SLAVE_PERSISTENCE_TIMEOUT. Remoting clients would return FLUSH_SLAVE_TIMEOUT to the application as a message that was sent.
  outcomeUnknown: { remoting: 1, grpc: 50402 },
  unsupported: { remoting: 3, grpc: 50500 }
} as const

export class Refusal extends Error {
  constructor(
    readonly kind: keyof typeof codes,
    message: string,
    /** For the log, if `message` can quote a message's body. */
    readonly summary?: string
  ) {
    // It may quote the client.
    super(message.slice(0, 512))
  }

  get codes(): { readonly remoting: number; readonly grpc: number } {
    return codes[this.kind]
  }
}

export const refuse = (kind: Refusal["kind"], message: string, summary?: string): never => {
  throw new Refusal(kind, message, summary)
}

/** Of a failure of storage, the metadata or another node. */
export const refusalOf = (error: {
  readonly message: string
  readonly reason?: unknown
  readonly isTooLarge?: unknown
  readonly field?: unknown
}): Refusal => {
  if (error instanceof Refusal) return error
  if (error.reason === "too-large" || error.isTooLarge === true) return new Refusal("tooLarge", error.message)
  if (error.field === "partitions") return new Refusal("invalid", error.message)
  return new Refusal(error.reason === "full" ? "busy" : "unavailable", error.message)
}

/** Of a failure to store a message that a producer has sent. */
export const sendRefusalOf = (error: { readonly message: string; readonly isOutcomeUnknown?: boolean | undefined }): Refusal =>
  error.isOutcomeUnknown === true ? new Refusal("outcomeUnknown", error.message) : refusalOf(error)
