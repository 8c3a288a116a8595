/**
 * `effectmq storage`: data that outlive the cluster which wrote them.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import { call, nodeOptions } from "../adminClient/AdminClient.js"
import { json, line, table } from "../output/Output.js"

const open = Command.make("open", nodeOptions, (options) =>
  Effect.gen(function* () {
    const topics = yield* call(options, "POST /storage/open", { answerMsMax: 600_000 })
    if (options.json) return yield* json(topics)
    if (topics.length === 0) return yield* line("No topics found in this node's object stores.")
    const rows = topics.map(({ engine, name, reason, state, tenant }) => [tenant, name, engine, state, reason])
    yield* line(table(["tenant", "topic", "engine", "state", "why"], rows))
  })
).pipe(Command.withDescription("recover the topics that another cluster left in this broker's S3 bucket or HDFS folder"))

export const storage = Command.make("storage").pipe(
  Command.withDescription("recover topics from S3 or HDFS"),
  Command.withSubcommands([open])
)
