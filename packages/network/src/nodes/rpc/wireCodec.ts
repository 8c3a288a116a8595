/**
 * The form of RPC messages between nodes. It is frozen, so that nodes of different releases understand each other, and differs from
 * Effect's default, which is made for JSON.
 *
 * - Values are encoded by their own schemas and nothing else, so bytes stay bytes.
 * - A cause is a tree of `Empty`, `Fail`, `Die`, `Interrupt`, `Sequential` and `Parallel`. Effect's causes are lists, so a tree is read
 *   from left to right, and a list is written as a sequence.
 * - A defect is a text, or the name and the message of an error.
 */
import * as Cause from "effect/Cause"
import * as Exit from "effect/Exit"
import type { ExitEncoded, FromServerEncoded } from "effect/rpc/RpcMessage"
import type { CodecFor } from "effect/rpc/RpcSerialization"
import * as Schema from "effect/Schema"
import * as SchemaTransformation from "effect/SchemaTransformation"
import { packFrame, unpackFrame } from "./core/RpcFrame.js"
import { fieldsOf, isId } from "./RpcMessages.js"

type EncodedExit = ExitEncoded<unknown, unknown>
type EncodedReason = Extract<EncodedExit, { _tag: "Failure" }>["cause"][number]

const reasonOf = (reason: EncodedReason): Cause.Reason<unknown> => {
  if (reason._tag === "Fail") return Cause.makeFailReason(reason.error)
  return reason._tag === "Die" ? Cause.makeDieReason(reason.defect) : Cause.makeInterruptReason()
}

const encodedReasonOf = (reason: Cause.Reason<unknown>): EncodedReason => {
  if (reason._tag === "Fail") return { _tag: "Fail", error: reason.error }
  return reason._tag === "Die" ? { _tag: "Die", defect: reason.defect } : { _tag: "Interrupt", fiberId: undefined }
}

const exits = SchemaTransformation.transform<unknown, EncodedExit>({
  decode: (exit) =>
    exit._tag === "Success" ? Exit.succeed(exit.value) : Exit.failCause(Cause.fromReasons(exit.cause.map(reasonOf))),
  encode: (exit) => {
    if (!Exit.isExit(exit)) throw new Error("the outcome of a call is no exit")
    if (exit._tag === "Success") return { _tag: "Success", value: exit.value }
    return { _tag: "Failure", cause: exit.cause.reasons.map(encodedReasonOf) }
  }
})

const isExitSchema = (schema: Schema.Top): boolean => "value" in schema && "error" in schema && "defect" in schema

/** An `Exit` is the only value of RPC that its own schema does not turn into plain data. */
export const codecFor: CodecFor = (schema) =>
  Schema.make(isExitSchema(schema) ? Schema.Any.pipe(Schema.decodeTo<Schema.Top, Schema.Any>(schema, exits)).ast : schema.ast)

/** The cause of an error stays on its node, like its stack. */
const wireDefectOf = (defect: unknown): unknown => {
  if (typeof defect === "string") return defect
  const { message, name } = fieldsOf(defect)
  return typeof name === "string" && typeof message === "string" ? { name, message } : JSON.stringify(defect)
}

const treeOf = (reasons: ReadonlyArray<EncodedReason>): unknown => {
  if (reasons.length === 0) return { _tag: "Empty" }
  if (reasons.length > 1) {
    const half = Math.ceil(reasons.length / 2)
    return { _tag: "Sequential", left: treeOf(reasons.slice(0, half)), right: treeOf(reasons.slice(half)) }
  }
  const [reason] = reasons
  if (reason._tag === "Die") return { _tag: "Die", defect: wireDefectOf(reason.defect) }
  return reason._tag === "Fail" ? reason : { _tag: "Interrupt", fiberId: { _tag: "None" } }
}

/** @throws Error if the value is no cause */
const reasonsIn = (tree: unknown): ReadonlyArray<EncodedReason> => {
  const { _tag, defect, error, left, right } = fieldsOf(tree)
  switch (_tag) {
    case "Empty":
      return []
    case "Fail":
      return [{ _tag, error }]
    case "Die":
      return [{ _tag, defect: defect ?? null }]
    case "Interrupt":
      return [{ _tag, fiberId: undefined }]
    case "Sequential":
    case "Parallel":
      return [...reasonsIn(left), ...reasonsIn(right)]
    default:
      throw new Error("a cause has an unknown form")
  }
}

/** @throws BytesError if the response holds a value that msgpack has no form for */
export const packResponse = (response: FromServerEncoded): Uint8Array => {
  if (response._tag === "Defect") return packFrame({ _tag: "Defect", defect: wireDefectOf(response.defect) })
  if (response._tag !== "Exit" || response.exit._tag === "Success") return packFrame(response)
  return packFrame({ ...response, exit: { _tag: "Failure", cause: treeOf(response.exit.cause) } })
}

export type Response =
  | { readonly _tag: "Chunk"; readonly requestId: string; readonly values: readonly [unknown, ...Array<unknown>] }
  | { readonly _tag: "Exit"; readonly requestId: string; readonly exit: EncodedExit }
  | { readonly _tag: "Defect"; readonly defect: unknown }

const isNonEmpty = (values: unknown): values is [unknown, ...Array<unknown>] => Array.isArray(values) && values.length > 0

/** Returns undefined if the frame is no message of a server. */
export const unpackResponse = (frame: Uint8Array): Response | undefined => {
  try {
    const { _tag, defect, exit, requestId, values } = fieldsOf(unpackFrame(frame))
    if (_tag === "Defect") return { _tag, defect }
    if (!isId(requestId)) return undefined
    if (_tag === "Chunk") return isNonEmpty(values) ? { _tag, requestId, values } : undefined
    if (_tag !== "Exit") return undefined
    const { _tag: outcome, cause, value } = fieldsOf(exit)
    if (outcome === "Success") return { _tag, requestId, exit: { _tag: outcome, value } }
    return outcome === "Failure" ? { _tag, requestId, exit: { _tag: outcome, cause: reasonsIn(cause) } } : undefined
  } catch {
    return undefined
  }
}
