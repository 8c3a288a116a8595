/**
 * `effectmq connection`: the connected clients of Kafka, AMQP and RocketMQ.
 */
import process from "node:process"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import * as Flags from "../options/Flags.js"
import { perform } from "../adminClient/perform.js"
import { date, list } from "../output/Output.js"

const contains = Flags.optionalText("contains", "only connections that contain this text")

const listConnections = Command.make("list", { contains, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const query = { contains: Option.getOrUndefined(options.contains), limit: 1000 }
    const { connections, more } = yield* call(options, "GET /connections", { query })
    yield* list(options.json, connections, ["id", "protocol", "client", "user", "address", "since"], (one) => [
      one.id,
      one.protocol,
      one.clientId,
      one.user ?? "",
      one.address,
      date(one.sinceMs)
    ])
    if (more) process.stderr.write("effectmq: there are more connections. Narrow the list with --contains.\n")
  })
).pipe(Command.withDescription("list connected clients"))

const id = Flags.argument("id", "the id from the list")

const closeConnection = Command.make("close", { id, ...adminOptions }, (options) =>
  perform(options, "DELETE /connections/:id", { params: { id: options.id } }, `Closed connection ${options.id}.`)
).pipe(Command.withDescription("close a connection; the client may reconnect"))

export const connection = Command.make("connection").pipe(
  Command.withDescription("manage Kafka, AMQP and RocketMQ connections"),
  Command.withSubcommands([listConnections, closeConnection])
)
