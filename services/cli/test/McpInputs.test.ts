/**
 * The MCP tools describe and refuse their arguments as release 0.10.0 did. golden/mcpTools.json was recorded from that release. It leaves
 * out empty keywords, and the generated titles and descriptions that only repeat a limit. The tool `route` now also takes headers that are not text.
 */
import { readFileSync } from "node:fs"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { failed } from "../src/CliFailure.js"
import { publishTool, readingTools } from "../src/mcp/tools.js"

const recorded: { inputSchemas: object; refusals: Array<[tool: string, given: unknown, message: string]> } = JSON.parse(
  readFileSync(new URL("./golden/mcpTools.json", import.meta.url), "utf8")
)
const tools = [...readingTools, publishTool]

it("each tool has the input schema of 0.10.0", () => {
  expect(Object.fromEntries(tools.map(({ listing }) => [listing.name, listing.inputSchema]))).toEqual(recorded.inputSchemas)
})

it.each(recorded.refusals)("%s refuses %j", async (name, given, message) => {
  const refusal = tools.find(({ listing }) => listing.name === name)?.run(failed("accepted"), given) ?? Effect.void
  await expect(Effect.runPromise(refusal)).rejects.toHaveProperty("message", message)
})
