/**
 * The options, the preview and the question of `group reset`, for Kafka's and RocketMQ's consumer groups.
 */
import type { OffsetChange, ResetGroupBody } from "@effectmq/schemas/admin/Groups"
import { asConfirmed, confirmationOf, resetSummary, skippedBy } from "@effectmq/schemas/admin/offsetReset"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { type CliFailure, failed, usage } from "../CliFailure.js"
import { json, line, table } from "../output/Output.js"
import { time } from "./UnitOptions.js"
import { confirmLoss, yes } from "./confirmation.js"
import * as Flags from "./Flags.js"

const targets = "earliest, latest, an offset, or a time such as 2026-01-31T12:00Z or 2h (ago)"

const targetOf = (to: string) => {
  if (to === "earliest" || to === "latest") return Effect.succeed({ to } as const)
  if (/^\d{1,15}$/.test(to)) return Effect.succeed({ to: Number(to) })
  const timeMs = time.parse(to)
  return timeMs === undefined ? Effect.fail(usage(`--to ${to}: expected ${targets}`)) : Effect.succeed({ timeMs })
}

export const resetOptions = {
  to: Flags.optionalText("to", `${targets}; default: none, use --shift`),
  shift: Flags.optionalInteger("shift", "records to skip, or to read again if negative; default: none, use --to"),
  topic: Flags.optionalText("topic", "only this topic, even if the group has not read it; default: all its topics"),
  partitions: Flags.repeatedText("partition", "only this partition of --topic; default: all"),
  dryRun: Flags.flag("dry-run", "only show how the offsets would move"),
  yes
}

interface ResetOptions {
  readonly name: string
  readonly to: Option.Option<string>
  readonly shift: Option.Option<number>
  readonly topic: Option.Option<string>
  readonly partitions: ReadonlyArray<string>
  readonly dryRun: boolean
  readonly yes: boolean
  readonly json: boolean
}

const bodyOf = ({ partitions, shift, to, topic }: ResetOptions): Effect.Effect<ResetGroupBody, CliFailure> =>
  Effect.gen(function* () {
    if (Option.isSome(to) === Option.isSome(shift)) return yield* Effect.fail(usage("give either --to or --shift"))
    if (partitions.length > 0 && Option.isNone(topic)) return yield* Effect.fail(usage("--partition needs --topic"))
    const invalid = partitions.find((partition) => !/^\d{1,9}$/.test(partition))
    if (invalid !== undefined) return yield* Effect.fail(usage(`--partition ${invalid}: expected the number of a partition`))
    return {
      topic: Option.getOrUndefined(topic),
      only: partitions.length === 0 ? undefined : { partitions: partitions.map(Number) },
      ...(Option.isSome(to) ? yield* targetOf(to.value) : { shift: Option.getOrUndefined(shift) })
    }
  })

const previewText = (changes: ReadonlyArray<OffsetChange>): string => {
  const rows = changes.map((change) => {
    const { endOffset, newOffset, offset, partition, topic } = change
    return [topic, partition, offset, newOffset, endOffset, Math.max(0, skippedBy(change)), Math.max(0, -skippedBy(change))]
  })
  const heads = ["topic", "partition", "offset", "new offset", "end offset", "skipped", "repeated"]
  return `${table(heads, rows)}\n${resetSummary(changes)}`
}

export const resetOffsets = (
  options: ResetOptions,
  group: {
    readonly preview: (body: ResetGroupBody) => Effect.Effect<ReadonlyArray<OffsetChange>, CliFailure>
    readonly reset: (body: ResetGroupBody) => Effect.Effect<void, CliFailure>
  }
): Effect.Effect<void, CliFailure> =>
  Effect.gen(function* () {
    const body = yield* bodyOf(options)
    if (options.dryRun) {
      const changes = yield* group.preview(body)
      return yield* options.json ? json(changes) : line(`${previewText(changes)}\nThis was a dry run, and nothing was changed.`)
    }
    const warning = `This replaces the offsets of the group ${options.name}`
    // It stays undefined if nobody is asked.
    let confirmed: ResetGroupBody["confirmed"]
    const loss = Effect.map(group.preview(body), (changes) => {
      confirmed = confirmationOf(changes)
      return `${warning}.\n${previewText(changes)}`
    })
    yield* confirmLoss(options, loss)
    // A node of the previous release refuses the field, so the preview is compared here.
    const compareAndReset = Effect.flatMap(group.preview(body), (planned) => {
      const changes = asConfirmed(planned, confirmed)
      return typeof changes === "string" ? failed(changes) : group.reset(body)
    })
    yield* Effect.catchIf(
      group.reset({ ...body, confirmed }),
      ({ message }) => message.startsWith("confirmed: is unexpected"),
      () => compareAndReset
    )
  })
