/**
 * The options that say when a rule, a role or a grant is in force.
 */
import type { Validity } from "@effectmq/schemas/metadata/Validity"
import type * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { type CliFailure, usage } from "../CliFailure.js"
import * as Flags from "./Flags.js"
import { period, quantityOption } from "./UnitOptions.js"

export const validityOptions = {
  from: Flags.optionalText("from", "valid from this time, such as 2027-01-31T08:00Z; default: now"),
  until: Flags.optionalText("until", "valid until this time; default: no end"),
  duration: Flag.optional(quantityOption("for", period, "valid for this long; default: no end")),
  hours: Flags.optionalText("hours", "valid during these hours of each week, such as 'Mon-Fri 08:00-18:00'; default: all hours"),
  timeZone: Flags.optionalText("time-zone", "time zone of --hours, such as Europe/Berlin; default: UTC")
}

/** Without an offset it would depend on where the command runs. */
const timeOf = (option: string, given: Option.Option<string>): Effect.Effect<number | undefined, CliFailure> => {
  if (Option.isNone(given)) return Effect.succeed(undefined)
  const ms = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(given.value) ? Date.parse(given.value) : Number.NaN
  return Number.isNaN(ms)
    ? Effect.fail(
        usage(
          `--${option} ${given.value}: expected a time with a UTC offset, such as 2027-01-31T08:00Z or 2027-01-31T09:00+01:00`
        )
      )
    : Effect.succeed(ms)
}

/** undefined: always. */
export const validityOf = (
  given: Command.Command.Config.Infer<typeof validityOptions>
): Effect.Effect<Validity | undefined, CliFailure> =>
  Effect.gen(function* () {
    const fromMs = yield* timeOf("from", given.from)
    let untilMs = yield* timeOf("until", given.until)
    if (Option.isSome(given.duration)) {
      if (untilMs !== undefined) return yield* Effect.fail(usage("use either --for or --until, not both"))
      untilMs = (fromMs ?? (yield* Clock.currentTimeMillis)) + given.duration.value
    }
    const validity = {
      fromMs,
      untilMs,
      hours: Option.getOrUndefined(given.hours),
      timeZone: Option.getOrUndefined(given.timeZone)
    }
    return Object.values(validity).some((value) => value !== undefined) ? validity : undefined
  })
