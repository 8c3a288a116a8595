/**
 * `effectmq group`: consumer groups of Kafka clients.
 */
import { assignmentText } from "@effectmq/schemas/admin/groupPartitions"
import type { GroupSummary, GroupView } from "@effectmq/schemas/admin/Groups"
import * as Command from "@effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { adminOptions, call } from "../AdminClient.js"
import { usage } from "../CliFailure.js"
import { confirmLoss, yes } from "../internal/confirmation.js"
import * as Flags from "../internal/Flags.js"
import { performConfirmed } from "../internal/perform.js"
import { nameOptions, namesQuery } from "../NameOptions.js"
import { date, json, line, list, record, table } from "../Output.js"
import { time } from "../UnitOptions.js"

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
      ["type", group.type ?? "classic"],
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

const targets = "earliest, latest, an offset, or a time such as 2026-01-31T12:00Z or 2h (ago)"

export const toOption = Flags.text("to", targets)

export const targetOf = (to: string) => {
  if (to === "earliest" || to === "latest") return Effect.succeed({ to } as const)
  if (/^\d{1,15}$/.test(to)) return Effect.succeed({ to: Number(to) })
  const timeMs = time.parse(to)
  return timeMs === undefined ? Effect.fail(usage(`--to ${to}: expected ${targets}`)) : Effect.succeed({ timeMs })
}

const reset = Command.make(
  "reset",
  {
    name,
    to: toOption,
    topic: Flags.optionalText("topic", "only this topic, even if the group has not read it; default: all its topics"),
    yes,
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const body = { topic: Option.getOrUndefined(options.topic), ...(yield* targetOf(options.to)) }
      yield* confirmLoss(
        options,
        `This replaces the offsets of the group ${options.name}, so its consumers skip or repeat messages.`
      )
      yield* show(options.json, yield* call(options, "POST /groups/:group/reset", { params: { group: options.name }, body }))
    })
).pipe(Command.withDescription("reset a group's offsets; its consumers must be stopped"))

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
