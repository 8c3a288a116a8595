/**
 * What a rule sees while it runs on one message.
 */
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { Budget, type Fields } from "./Values.js"

/** A message or an event. */
export interface Input {
  readonly headers?: ReadonlyArray<RecordHeader>
  field(name: string): unknown
  /** The payload as JSON, parsed once for all rules. @throws RuleError */
  json(): unknown
  /** What `*` selects. */
  all(): Fields
}

export interface SchemaUse {
  readonly subject?: string
  readonly version?: number
  readonly framing?: "id" | "bare"
  /** Of Protobuf. */
  readonly message?: string
  /** Decode logical types as the bytes, integers and messages that the payload holds. */
  readonly hasBaseTypes?: boolean
}

/** All that is not a function of the message. The codecs are those of the rule's tenant, and throw. */
export interface Environment {
  nowMs(): number
  random(): number
  /** `headers`: those of the message, which may name its schema. */
  decode(payload: Buffer, use: SchemaUse, headers: ReadonlyArray<RecordHeader>): unknown
  encode(value: unknown, use: SchemaUse & { readonly subject: string }): Buffer
  /** Grows by the steps that each call of `decode` and `encode` takes. */
  schemaSteps(): number
}

/** `lines` has the outputs of a jq program as JSON, separated by line breaks or commas. */
export type JqResult = { readonly lines: string } | { readonly error: string }

export class Frame extends Budget {
  /** The values of selected fields, once they were asked for. */
  slots: Array<unknown> | undefined = undefined
  /** The element of FOREACH. */
  item: unknown = undefined
  /** For templates: what the rule has selected. */
  output: Fields | undefined = undefined
  /** Of what the actions have made so far. */
  outgoingBytes = 0
  /** The steps that `schema_decode` and `schema_encode` have taken for this message. */
  schemaSteps = 0
  /** The results of the calls of `jq` that earlier rounds have made, in their order. */
  jqResults: ReadonlyArray<JqResult> | undefined = undefined
  jqCallCount = 0

  constructor(
    readonly input: Input,
    readonly environment: Environment
  ) {
    super()
  }
}

export type Evaluate = (frame: Frame) => unknown

/** `arity`: the fewest and the most arguments. */
export interface Builtin {
  readonly arity: readonly [number, number]
  call(values: ReadonlyArray<unknown>, frame: Frame): unknown
}

export type Builtins = Readonly<Record<string, Builtin>>

export const builtin = (least: number, most: number, call: Builtin["call"]): Builtin => ({ arity: [least, most], call })

export const unary = (call: (value: unknown, frame: Frame) => unknown): Builtin =>
  builtin(1, 1, (values, frame) => call(values[0], frame))
