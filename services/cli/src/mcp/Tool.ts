/**
 * A tool of the MCP server. One schema both describes its arguments to the agent and validates them, because the SDK does not validate them.
 */
import { issuesOf } from "@effectmq/schemas/json/issuesOf"
import type { Tool as Listing } from "@modelcontextprotocol/server"
import * as Effect from "effect/Effect"
import { isObject } from "effect/Predicate"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import type { AdminTarget } from "../adminClient/AdminClient.js"
import { type CliFailure, usage } from "../CliFailure.js"
import type { Login } from "./login.js"

export interface Tool {
  readonly listing: Listing
  /** Uses the login only if the arguments are valid. */
  readonly run: (login: Login, given: unknown) => Effect.Effect<object, CliFailure>
}

interface Definition<A, I> {
  readonly name: string
  readonly description: string
  readonly input: Schema.Codec<A, I>
  readonly isReadOnly?: boolean
  readonly run: (target: AdminTarget, input: A) => Effect.Effect<object, CliFailure>
}

const invalidArguments = (error: Schema.SchemaError): CliFailure => {
  const problems = issuesOf(error).map(({ message, path }) => [path.join("."), message])
  return usage(`invalid arguments: ${problems.map((parts) => parts.filter(Boolean).join(": ")).join("; ")}`)
}

/**
 * Effect describes an optional field as one that may also be `null`, which no tool accepts. It also moves the description of a field into an
 * `allOf`, where many agents do not look for it.
 */
const simplified = (_: string, node: unknown): unknown => {
  if (!isObject(node)) return node
  const { allOf, anyOf, ...rest } = node
  const members = Array.isArray(anyOf) ? anyOf.filter((member) => member.type !== "null") : []
  const type = members.length > 1 ? { anyOf: members } : members[0]
  return Object.assign({}, type, ...(Array.isArray(allOf) ? allOf : []), rest)
}

const inputSchemaOf = (input: Schema.Top): Listing["inputSchema"] => {
  const { schema } = Schema.toJsonSchemaDocument(input, { onExcessProperty: "error" })
  return {
    $schema: "https://json-schema.org/draft/2020-12/schema",
    ...JSON.parse(JSON.stringify(schema), simplified),
    type: "object"
  }
}

export const makeTool = <A, I>({ description, input, isReadOnly = true, name, run }: Definition<A, I>): Tool => {
  const decode = Schema.decodeUnknownResult(input, { onExcessProperty: "error", reportInput: true })
  return {
    listing: {
      name,
      description,
      inputSchema: inputSchemaOf(input),
      annotations: { readOnlyHint: isReadOnly, openWorldHint: false }
    },
    run: (login, given) =>
      Effect.gen(function* () {
        const valid = yield* Effect.fromResult(Result.mapError(decode(given), invalidArguments))
        let stale: string | undefined
        const onStale = (reason: string) => {
          stale = reason
        }
        const answer = yield* run({ ...(yield* login), onStale }, valid)
        return { stale, ...answer }
      })
  }
}
