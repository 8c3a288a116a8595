/**
 * The tokens of Retry packets (RFC 9000, 8.1.2). A client must echo one before the server keeps any state for it, so forged source
 * addresses use up no limit.
 *
 *     issued at    6 bytes, ms
 *     signature    32 bytes: over the time, the address and both connection ids
 *     original id  the rest: the destination id of the client's first packet
 */
import { Buffer } from "node:buffer"
import { createHmac, randomBytes, timingSafeEqual } from "node:crypto"

const timeBytes = 6
const headBytes = timeBytes + 32
const validMs = 10_000

export class RetryTokens {
  private readonly key = randomBytes(32)

  issue(address: string, id: Uint8Array, originalId: Uint8Array, nowMs: number): Buffer {
    const time = Buffer.alloc(timeBytes)
    time.writeUIntBE(nowMs, 0, timeBytes)
    const signed = [time, id, originalId].map((bytes) => Buffer.from(bytes).toString("hex"))
    return Buffer.concat([time, createHmac("sha256", this.key).update(`${address} ${signed}`).digest(), originalId])
  }

  /** undefined if the token is not one of ours for this address and id, or has expired. */
  originalIdOf(token: Uint8Array, address: string, id: Uint8Array, nowMs: number): Uint8Array | undefined {
    if (token.length < headBytes) return undefined
    const issuedMs = Buffer.from(token).readUIntBE(0, timeBytes)
    const originalId = token.subarray(headBytes)
    const isOurs = timingSafeEqual(token, this.issue(address, id, originalId, issuedMs))
    return isOurs && nowMs - issuedMs <= validMs ? originalId : undefined
  }
}
