/**
 * `effectmq mcp`: a Model Context Protocol server for AI agents. The server and the SDK are loaded only when this command runs.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import { adminOptions } from "../adminClient/AdminClient.js"
import * as Flags from "../options/Flags.js"

const { json: _, ...targetOptions } = adminOptions

const options = {
  user: Flags.optionalText("user", "sign in as this user, with the password in EFFECTMQ_ADMIN_PASSWORD; default: use the token"),
  allowPublish: Flags.flag("allow-publish", "add a tool that publishes records; all other tools only read"),
  ...targetOptions
}

export const mcp = Command.make("mcp", options, (chosen) =>
  Effect.flatMap(
    Effect.promise(() => import("../mcp/serve.js")),
    ({ serve }) => serve(chosen)
  )
).pipe(Command.withDescription("let an AI agent inspect the broker: an MCP server on standard input and output"))
