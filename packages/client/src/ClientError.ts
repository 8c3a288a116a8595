/**
 * The errors of the client.
 */
import * as Data from "effect/Data"
import type { SchemaError } from "effect/Schema"

interface Details {
  readonly message: string
  readonly cause?: unknown
}

/** No answer came within the timeout. A message that was sent may or may not have been stored. */
export class Unavailable extends Data.TaggedError("Unavailable")<Details> {}

/** The login or a certificate was refused, or the user lacks a right. */
export class AccessDenied extends Data.TaggedError("AccessDenied")<Details> {}

/** The request is invalid, and repeating it will not help: for example, a message is too large or an option is out of range. */
export class Refused extends Data.TaggedError("Refused")<Details> {}

export type ClientError = Unavailable | AccessDenied | Refused

/** The `Schema` has no JSON form, or the registry finds it incompatible with the earlier versions of its subject. */
export class SchemaRejected extends Data.TaggedError("SchemaRejected")<Details & { readonly subject: string }> {}

/** A record of a topic does not decode. It has not been acknowledged. */
export class InvalidRecord extends Data.TaggedError("InvalidRecord")<{
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly key: string | undefined
  readonly payload: Buffer
  readonly cause: SchemaError
}> {
  override get message(): string {
    return `the record at offset ${this.offset} of ${this.topic}, partition ${this.partition}, does not decode: ${this.cause.message}`
  }
}

/** The server of an endpoint could not decode the request, or its handler died. */
export class RequestFailed extends Data.TaggedError("RequestFailed")<Details> {}
