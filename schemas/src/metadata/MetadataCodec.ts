/**
 * Metadata events and commands as one line of text each: stable JSON with the version of its form in `_version`.
 *
 * A line whose tag or version is unknown is refused: a node older than its log must not guess.
 */
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { issuesOf, issueText } from "../json/issuesOf.js"
import { formOf, isKnownForm } from "./Forms.js"
import { MetadataCommand } from "./MetadataCommand.js"
import { MetadataEvent } from "./MetadataEvent.js"
import { plainForm } from "./PlainForm.js"

/** Text that is no event or command of a known version. */
export class MetadataDecodeError extends Schema.TaggedError<MetadataDecodeError>()("MetadataDecodeError", {
  message: Schema.String
}) {}

export interface MetadataCodec<A> {
  readonly encode: (value: A) => string
  readonly decode: (text: string) => Result.Result<A, MetadataDecodeError>
}

const codec = <A extends MetadataEvent | MetadataCommand, I>(what: string, schema: Schema.Codec<A, I>): MetadataCodec<A> => {
  const form = plainForm(schema)
  const decode = Schema.decodeUnknownResult(schema, { reportInput: true })
  const refuse = (message: string) => Result.fail(new MetadataDecodeError({ message: `${what}: ${message}` }))
  return {
    // In the order of stable JSON the version comes first behind the tag.
    encode: (value) => {
      const prefix = `{"_tag":"${value._tag}"`
      return `${prefix},"_version":${formOf(value)}${form.write(value).slice(prefix.length)}`
    },
    decode: (text) => {
      let parsed: unknown
      try {
        parsed = JSON.parse(text)
      } catch {
        return refuse("not JSON")
      }
      if (typeof parsed !== "object" || parsed === null) return refuse("not an object")
      const { _tag, _version } = parsed as Record<string, unknown>
      // The schema makes text of a tag, which not every object can be.
      if (typeof _tag !== "string") return refuse("without a tag")
      if (!isKnownForm(_tag, _version)) {
        return refuse(`version ${JSON.stringify(_version)} of ${_tag} is not known here, upgrade this node`)
      }
      const read = form.read(parsed)
      if (read !== undefined) return Result.succeed(read)
      return Result.orElse(decode(parsed), (error) => refuse(issuesOf(error).map(issueText).join("; ")))
    }
  }
}

export const metadataEventCodec: MetadataCodec<MetadataEvent> = codec("metadata event", MetadataEvent)
export const metadataCommandCodec: MetadataCodec<MetadataCommand> = codec("metadata command", MetadataCommand)
