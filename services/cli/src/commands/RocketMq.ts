/**
 * `effectmq rocketmq`: consumer groups and access keys of RocketMQ clients.
 */
import * as Command from "effect/cli/Command"
import type { RocketMqGroupView } from "@effectmq/schemas/admin/RocketMq"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import { yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { perform, performConfirmed } from "../adminClient/perform.js"
import { resetOffsets, resetOptions } from "../options/resetOffsets.js"
import { date, done, json, line, list, record, table } from "../output/Output.js"

const lagOf = ({ lag, queues }: RocketMqGroupView) => (queues.some((queue) => queue.lag === null) ? `${lag} or more` : lag)

const name = Flags.argument("group", "name of the group")

const show = (asJson: boolean) => (group: RocketMqGroupView) =>
  Effect.gen(function* () {
    if (asJson) return yield* json(group)
    yield* record(false, group, [
      ["group", group.group],
      ["ordered", String(group.ordered)],
      ["retries", group.retriesMax],
      ["lag", lagOf(group)]
    ])
    const members = group.members.map(({ address, clientId }) => [clientId, address])
    if (members.length > 0) yield* line(`\n${table(["client", "address"], members)}`)
    const queues = group.queues.map(({ lag, offset, partition, topic }) => [topic, partition, offset, lag ?? "unavailable"])
    if (queues.length > 0) yield* line(`\n${table(["topic", "queue", "offset", "lag"], queues)}`)
  })

const listGroups = Command.make("list", adminOptions, (options) =>
  Effect.flatMap(call(options, "GET /rocketmq-groups"), (all) =>
    list(options.json, all, ["group", "members", "lag"], (one) => [one.group, one.members.length, lagOf(one)])
  )
).pipe(Command.withDescription("list groups with their lag"))

const showGroup = Command.make("show", { name, ...adminOptions }, (options) =>
  Effect.flatMap(call(options, "GET /rocketmq-groups/:group", { params: { group: options.name } }), show(options.json))
).pipe(Command.withDescription("show the members of a group, and its offset in each queue"))

const setGroup = Command.make(
  "set",
  {
    name,
    ordered: Flags.optionalChoice(
      "ordered",
      ["true", "false"],
      "whether gRPC consumers get the messages of a queue in order; default: unchanged"
    ),
    retries: Flags.optionalInteger(
      "retries",
      "deliveries after the first, before a message goes to the dead-letter topic; default: unchanged"
    ),
    ...adminOptions
  },
  (options) => {
    const ordered = Option.getOrUndefined(Option.map(options.ordered, (word) => word === "true"))
    const body = { ordered, retriesMax: Option.getOrUndefined(options.retries) }
    return Effect.flatMap(
      call(options, "PUT /rocketmq-groups/:group", { params: { group: options.name }, body }),
      show(options.json)
    )
  }
).pipe(Command.withDescription("set the order and retries of a group"))

const resetGroup = Command.make("reset", { name, ...resetOptions, ...adminOptions }, (options) => {
  const params = { group: options.name }
  return resetOffsets(options, {
    preview: (body) => call(options, "POST /rocketmq-groups/:group/reset/preview", { params, body }),
    reset: (body) => Effect.flatMap(call(options, "POST /rocketmq-groups/:group/reset", { params, body }), show(options.json))
  })
}).pipe(Command.withDescription("reset or shift the offsets of a group; its consumers must have stopped"))

const deleteGroup = Command.make("delete", { name, yes, ...adminOptions }, (options) =>
  performConfirmed(
    options,
    "DELETE /rocketmq-groups/:group",
    { params: { group: options.name } },
    {
      loss: `This deletes the group ${options.name} with its offsets.`,
      sentence: `Deleted group ${options.name}.`
    }
  )
).pipe(Command.withDescription("delete a group and its offsets; its consumers must have stopped"))

const user = Flags.argument("user", "user whose rights the key has")

const another = Flags.flag("another", "generate a key even if the user has one, for example to replace it without a gap")

const addKey = Command.make("add", { user, another, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const keys = options.another ? [] : yield* call(options, "GET /access-keys")
    const existing = keys.find((key) => key.user === options.user && key.valid)
    if (existing !== undefined) {
      const sentence = `The user ${existing.user} already has the access key ${existing.accessKey}. To add a second one, use --another.`
      return yield* done(options.json, sentence, existing)
    }
    const key = yield* call(options, "POST /access-keys", { body: { user: options.user } })
    yield* record(options.json, key, [
      ["access key", key.accessKey],
      ["secret key", key.secretKey]
    ])
  })
).pipe(Command.withDescription("generate an access key; its secret is shown only now"))

const listKeys = Command.make("list", adminOptions, (options) =>
  Effect.flatMap(call(options, "GET /access-keys"), (all) =>
    list(options.json, all, ["access key", "user", "created", "valid"], (key) => [
      key.accessKey,
      key.user,
      date(key.createdAtMs),
      String(key.valid)
    ])
  )
).pipe(Command.withDescription("list access keys"))

const id = Flags.argument("access-key", "the access key")

const deleteKey = Command.make("delete", { id, ...adminOptions }, (options) =>
  perform(options, "DELETE /access-keys/:id", { params: { id: options.id } }, `Deleted access key ${options.id}.`)
).pipe(Command.withDescription("delete an access key, and disconnect its clients"))

export const rocketmq = Command.make("rocketmq").pipe(
  Command.withDescription("manage RocketMQ consumer groups and access keys; needs rocketmq.enabled"),
  Command.withSubcommands([
    Command.make("group").pipe(
      Command.withDescription("manage RocketMQ consumer groups"),
      Command.withSubcommands([listGroups, showGroup, setGroup, resetGroup, deleteGroup])
    ),
    Command.make("key").pipe(
      Command.withDescription("manage RocketMQ access keys"),
      Command.withSubcommands([addKey, listKeys, deleteKey])
    )
  ])
)
