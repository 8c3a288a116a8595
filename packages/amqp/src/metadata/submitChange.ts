/**
 * Submits one change of a virtual host to the metadata, and provides a way to withdraw it if its outcome is unknown.
 *
 * The metadata apply only the first command with a given id. So an empty command with the id of the change either finds that the change
 * was applied, or prevents it for good.
 */
import { type ControllerService, stamp } from "@effectmq/metadata/Controller"
import type { MetadataError, MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import type { CommandOf } from "@effectmq/schemas/metadata/MetadataCommand"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { DefinitionsError } from "../Definitions.js"

type Command = CommandOf<"ChangeAmqp">

const definiteReasons: ReadonlyArray<MetadataUnavailable["reason"]> = ["no-leader", "overloaded", "busy", "full"]
const retryMs = 250

const isOutcomeUnknown = (error: MetadataError): boolean =>
  error._tag === "MetadataUnavailable" && !definiteReasons.includes(error.reason)

const withdraw = (controller: ControllerService, { atMs, commandId, tenant }: Command): Effect.Effect<void> =>
  Effect.suspend(() => controller.submit({ _tag: "ChangeAmqp", atMs, commandId, tenant, put: [], deleted: [] })).pipe(
    Effect.retry({
      schedule: Schedule.spaced(retryMs),
      while: (error) => error._tag === "MetadataUnavailable" && error.reason !== "closed"
    }),
    // A node that stops or has lost the virtual host never learns the outcome. The only refusal is that the tenant has been deleted.
    Effect.catch(({ _tag }) => (_tag === "MetadataUnavailable" ? Effect.never : Effect.void)),
    Effect.asVoid
  )

export const submitChange = (
  controller: ControllerService,
  change: Pick<Command, "tenant" | "put" | "deleted" | "expected" | "emptiedPrefix">
): Effect.Effect<unknown, DefinitionsError> =>
  Effect.flatMap(stamp, (stamped) => {
    const command: Command = { _tag: "ChangeAmqp", ...stamped, ...change }
    return Effect.mapError(
      controller.submit(command),
      (error) =>
        new DefinitionsError({
          message: error.message,
          isInUse: error._tag === "InvalidField" && error.field === "emptiedPrefix",
          withdraw: isOutcomeUnknown(error) ? withdraw(controller, command) : undefined
        })
    )
  })
