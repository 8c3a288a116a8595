/**
 * A tool of the MCP server. One schema both describes its arguments to the agent and validates them, because the SDK does not validate them.
 */
import type { Tool as Listing } from "@modelcontextprotocol/server"
import * as Effect from "effect/Effect"
import * as Either from "effect/Either"
import * as JSONSchema from "effect/JSONSchema"
import * as ParseResult from "effect/ParseResult"
import * as Schema from "effect/Schema"
import type { AdminTarget } from "../../AdminClient.js"
import { type CliFailure, usage } from "../../CliFailure.js"
import type { Login } from "./login.js"

export interface Tool {
  readonly listing: Listing
  /** Uses the login only if the arguments are valid. */
  readonly run: (login: Login, given: unknown) => Effect.Effect<object, CliFailure>
}

interface Definition<A, I> {
  readonly name: string
  readonly description: string
  readonly input: Schema.Schema<A, I>
  readonly isReadOnly?: boolean
  readonly run: (target: AdminTarget, input: A) => Effect.Effect<object, CliFailure>
}

const invalidArguments = (error: ParseResult.ParseError): CliFailure => {
  const problems = ParseResult.ArrayFormatter.formatErrorSync(error).map(({ message, path }) => [path.join("."), message])
  return usage(`invalid arguments: ${problems.map((parts) => parts.filter(Boolean).join(": ")).join("; ")}`)
}

export const makeTool = <A, I>({ description, input, isReadOnly = true, name, run }: Definition<A, I>): Tool => {
  const decode = Schema.decodeUnknownEither(input, { onExcessProperty: "error" })
  return {
    listing: {
      name,
      description,
      inputSchema: { ...(JSONSchema.make(input, { target: "jsonSchema2020-12" }) as object), type: "object" },
      annotations: { readOnlyHint: isReadOnly, openWorldHint: false }
    },
    run: (login, given) =>
      Effect.gen(function* () {
        const valid = yield* Either.mapLeft(decode(given), invalidArguments)
        let stale: string | undefined
        const onStale = (reason: string) => {
          stale = reason
        }
        const answer = yield* run({ ...(yield* login), onStale }, valid)
        return { stale, ...answer }
      })
  }
}
