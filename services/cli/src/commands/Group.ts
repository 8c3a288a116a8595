/**
 * `effectmq group`: consumer groups of Kafka clients.
 */
import { assignmentText } from "@effectmq/schemas/admin/groupPartitions"
import type { GroupSummary, GroupView } from "@effectmq/schemas/admin/Groups"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import { yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { performConfirmed } from "../adminClient/perform.js"
import { resetOffsets, resetOptions } from "../options/resetOffsets.js"
import { nameOptions, namesQuery } from "../options/NameOptions.js"
import { date, json, line, list, record, table } from "../output/Output.js"

const name = Flags.argument("group", "id of the group")

const lagOf = ({ lag, unavailable }: GroupSummary) => (unavailable === undefined ? lag : `${lag} or more`)

const listGroups = Command.make("list", { ...nameOptions, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const groups = yield* call(options, "GET /groups", { query: namesQuery(options) })
    yield* list(options.json, groups, ["group", "state", "members", "lag"], (group) => [
      group.group,
      group.state,
      group.members,
      lagOf(group)
    ])
  })
).pipe(Command.withDescription("list groups with their lag"))

const show = (asJson: boolean, group: GroupView) =>
  Effect.gen(function* () {
    if (asJson) return yield* json(group)
    yield* record(false, group, [
      ["group", group.group],
      ["tenant", group.tenant],
      ["type", group.type],
      ["state", group.state],
      ["generation", group.generation],
      ["protocol", group.protocol],
      ["lag", lagOf(group)]
    ])
    const members = group.memberList.map((member) => [
      member.memberId,
      member.instanceId,
      member.clientId,
      member.address,
      assignmentText(member) || undefined
    ])
    if (members.length > 0) yield* line(`\n${table(["member", "instance", "client", "address", "assigned partitions"], members)}`)
    const unavailable = group.unavailable?.map(({ topic, partition, reason }) => [topic, partition, reason])
    if (unavailable !== undefined) yield* line(`\n${table(["topic", "partition", "unavailable"], unavailable)}`)
    const partitions = group.partitions.map((each) => [
      each.topic,
      each.partition,
      each.offset,
      each.endOffset,
      each.lag,
      date(each.committedAtMs)
    ])
    if (partitions.length === 0) return
    yield* line(`\n${table(["topic", "partition", "offset", "end offset", "lag", "committed"], partitions)}`)
  })

const showGroup = Command.make("show", { name, ...adminOptions }, (options) =>
  Effect.flatMap(call(options, "GET /groups/:group", { params: { group: options.name } }), (group) => show(options.json, group))
).pipe(Command.withDescription("show a group's members, their assignments, and its offsets"))

const reset = Command.make("reset", { name, ...resetOptions, ...adminOptions }, (options) => {
  const params = { group: options.name }
  return resetOffsets(options, {
    preview: (body) => call(options, "POST /groups/:group/reset/preview", { params, body }),
    reset: (body) =>
      Effect.flatMap(call(options, "POST /groups/:group/reset", { params, body }), (group) => show(options.json, group))
  })
}).pipe(Command.withDescription("reset or shift a group's offsets; its consumers must be stopped"))

const deleteGroup = Command.make("delete", { name, yes, ...adminOptions }, (options) =>
  performConfirmed(
    options,
    "DELETE /groups/:group",
    { params: { group: options.name } },
    {
      loss: `This deletes the group ${options.name} with its committed offsets.`,
      sentence: `Deleted group ${options.name}.`
    }
  )
).pipe(Command.withDescription("delete a group and its offsets; its consumers must be stopped"))

export const group = Command.make("group").pipe(
  Command.withDescription("manage Kafka consumer groups"),
  Command.withSubcommands([listGroups, showGroup, reset, deleteGroup])
)
