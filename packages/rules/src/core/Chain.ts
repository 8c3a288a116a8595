/**
 * The rules that a message has come through, as the header `effectmq-rules` carries them: `mark,mark;signature`.
 *
 * Clients can write any header, so a chain counts only with a valid signature. It covers the marks and the payload, and its key is the `run`
 * of the last rule, which never leaves the broker. Any other message begins a new chain. A reader of an output could repeat header and
 * payload, so the chain is also removed from what clients publish: see `jobs/chains.ts`.
 *
 * In its place stays the count of such returns, `~3`, which rules put before their marks: `~3,mark;signature`. It needs no signature,
 * because no rule skips a message for it. At its limit the publish is refused.
 */
import { createHash, createHmac, timingSafeEqual } from "node:crypto"

export const chainHeader = "effectmq-rules"

export type Chain = ReadonlyArray<string>

/** After the mark of a rule that made a dead letter of the message. */
const rejected = "!"
const empty = new Uint8Array(0)
/** Before the count of returns. */
const returned = "~"
const returnsPattern = /^~(\d{1,3})(?:,|$)/
const returnsMax = 8

export const tooManyReturns = `loop detected: the message has returned to the rules ${returnsMax} times`

export const markOf = (run: string): string => createHash("sha256").update(`mark ${run}`).digest("hex").slice(0, 12)

export const rejectionBy = (mark: string): string => mark + rejected

/** Neither a rejection nor the count of returns. */
export const isOutputMark = (mark: string): boolean => !mark.endsWith(rejected) && !mark.startsWith(returned)

const returnsOf = (header: string): number => Number(returnsPattern.exec(header)?.[1] ?? 0)

export const isOutOfReturns = (header: string): boolean => returnsOf(header) >= returnsMax

/** The header that replaces a chain which comes back from outside. */
export const afterReturn = (header: string): string => returned + (returnsOf(header) + 1)

/** For a message without a valid chain. It keeps only the count of returns. */
export const newChain = (header = ""): Chain => {
  const returns = returnsOf(header)
  return returns === 0 ? [] : [returned + returns]
}

/** Returns the value of the header for a payload. */
export type ChainSigner = (payload: Uint8Array | undefined) => string

/** For many payloads with the same chain. `run` is that of the chain's last rule. */
export const chainSigner = (chain: Chain, run: string): ChainSigner => {
  const marks = `${chain.join(",")};`
  return (payload = empty) => marks + createHmac("sha256", run).update(marks).update(payload).digest("base64url").slice(0, 22)
}

export const signChain = (chain: Chain, run: string, payload?: Uint8Array): string => chainSigner(chain, run)(payload)

const marksOf = (header: string): Chain => header.split(";", 1)[0].split(",")

/** The mark of the rule that the header claims to be signed by. */
export const signerOf = (header: string): string => {
  const semicolon = header.indexOf(";")
  const end = semicolon < 0 ? header.length : semicolon
  return header.slice(header.lastIndexOf(",", end) + 1, end).replace(rejected, "")
}

/** undefined where no rule of today has signed this header for this payload. */
export const verifyChain = (
  header: string,
  payload: Uint8Array | undefined,
  runOf: (mark: string) => string | undefined
): { readonly chain: Chain; readonly run: string } | undefined => {
  const run = runOf(signerOf(header))
  if (run === undefined) return undefined
  const chain = marksOf(header)
  const [given, wanted] = [Buffer.from(header), Buffer.from(signChain(chain, run, payload))]
  return given.length === wanted.length && timingSafeEqual(given, wanted) ? { chain, run } : undefined
}
