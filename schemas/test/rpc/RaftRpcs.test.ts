/** One call of `Deliver` as it goes over the wire. */
import type { RaftMessage } from "../../src/raft/RaftMessage.js"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { describe, expect, it } from "vitest"
import { Deliver, deliverMessagesMax } from "../../src/rpc/RaftRpcs.js"

const encode = Schema.encodeResult(Deliver.payloadSchema)
const decode = Schema.decodeUnknownResult(Deliver.payloadSchema)

const timeoutNow = (from: number, to: number): RaftMessage => ({ _tag: "TimeoutNow", from, to, term: 5 })

describe("Deliver", () => {
  it("carries messages as their frozen bytes", () => {
    const messages = [timeoutNow(1, 2), timeoutNow(1, 2)]
    const encoded = Result.getOrThrow(encode({ messages }))
    expect(Buffer.from(encoded.messages).toString("hex")).toBe("010204070a070a")
    expect(Result.getOrThrow(decode(encoded))).toEqual({ messages })
  })

  it("is refused where it is no batch, of another version, empty or too long, and says why", () => {
    const most = Array.from({ length: deliverMessagesMax }, () => timeoutNow(1, 2))
    const bytes = Result.getOrThrow(encode({ messages: most })).messages
    expect(Result.isSuccess(decode({ messages: bytes }))).toBe(true)
    const refused = (messages: unknown) => String(Result.getOrUndefined(Result.flip(decode({ messages }))))
    expect(refused(Buffer.concat([bytes, Buffer.from("070a", "hex")]))).toContain("RaftMessages")
    expect(refused(Buffer.from("010204", "hex"))).toContain("RaftMessages")
    expect(refused(Buffer.from("020204", "hex"))).toContain("unknown version 2")
    expect(refused(Buffer.from("0102049902", "hex"))).toContain("unknown kind 153")
    expect(refused("text")).toContain("Uint8Array")
  })

  it("has one sender and one receiver", () => {
    expect(Result.isFailure(encode({ messages: [timeoutNow(1, 2), timeoutNow(1, 3)] }))).toBe(true)
    expect(Result.isFailure(encode({ messages: [timeoutNow(1, 2), timeoutNow(2, 1)] }))).toBe(true)
    expect(Result.isFailure(encode({ messages: [] }))).toBe(true)
  })
})
