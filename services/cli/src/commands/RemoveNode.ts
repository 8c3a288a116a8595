/**
 * `effectmq cluster remove`, and the same steps within `replace`. The broker moves the data of a running node first.
 */
import { losesData, lossText, type RemovalLoss, repeatRemovalAdvice } from "@effectmq/schemas/admin/ShardGroups"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schedule from "effect/Schedule"
import { type AdminTarget, call, nodeOptions } from "../adminClient/AdminClient.js"
import { confirmLoss, requireConsent, withConsent, yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { done, line } from "../output/Output.js"
import { dryRun, follow } from "./ShardGroups.js"

type Target = AdminTarget & { readonly json: boolean; readonly yes: boolean; readonly force?: boolean }

interface Removal {
  readonly nodeId: number
  /** What the user was told. undefined if the broker could not say. */
  readonly loss: RemovalLoss | undefined
}

/** The broker answers after four minutes at the latest, even if data is still moving. */
const removalMsMax = 290_000
const whileElecting = Schedule.upTo(Schedule.spaced(250), { duration: 10_000 })
const nothingLost = { lostGroups: [], partitions: [], virtualHosts: [], reducedGroups: [] }

const sayLoss = (target: Target, nodeId: number) =>
  Effect.gen(function* () {
    const found = yield* call(target, "GET /cluster/nodes/:nodeId/loss", { params: { nodeId } })
    const loss = target.force === true && found.movesFirst === true ? { ...found, movesFirst: false } : found
    const moved =
      loss.movesFirst === true && losesData(loss) ? "\nThe node is running, so its removal moves this data first." : ""
    if (!target.json) yield* line(`Node ${nodeId}: ${lossText(loss)}${moved}`)
    return loss
  })

/** Says what the cluster would lose, and asks if it is anything. */
export const confirmRemoval = (target: Target, nodeId: number) =>
  Effect.gen(function* () {
    // The node that is removed may have been the leader. Its removal waits for the election, so the report must wait too.
    const said = Effect.retry(sayLoss(target, nodeId), { schedule: whileElecting, while: ({ status }) => status === 503 })
    const loss = Option.getOrUndefined(yield* Effect.option(said))
    // Without a report, the removal itself asks for consent.
    if (loss !== undefined && losesData(loss) && loss.movesFirst !== true)
      yield* (target.force === true ? confirmLoss : requireConsent)(
        target,
        target.json ? `Node ${nodeId}: ${lossText(loss)}` : `Removing node ${nodeId} gives up the data that only it has.`
      )
    const removal: Removal = { nodeId, loss }
    return removal
  })

/** Loses no data unless the user was told, even if the node has failed since. */
export const carryOutRemoval = (target: Target, { loss, nodeId }: Removal) => {
  const isLossAccepted = loss !== undefined && losesData(loss) && loss.movesFirst !== true
  const send = (consent: { readonly loss?: "accept" | "refuse" }) =>
    Effect.retry(
      call(target, "DELETE /cluster/nodes/:nodeId", { params: { nodeId }, query: consent, answerMsMax: removalMsMax }),
      { while: ({ message }) => message.includes(repeatRemovalAdvice) }
    )
  if (target.force === true) return send({ loss: "accept" })
  if (loss === undefined || isLossAccepted) return withConsent({ yes: target.yes || isLossAccepted }, send)
  const removed = send({ loss: "refuse" })
  if (!losesData(loss)) return removed
  const progress = follow(target, ({ replicas }) => replicas.every((id) => id === nodeId))
  return Effect.raceFirst(removed, Effect.andThen(Effect.ignore(progress), Effect.never))
}

const options = {
  nodeId: Argument.Int("node").pipe(Argument.withDescription("node id")),
  dryRun,
  force: Flags.flag("force", "do not move the data of a running node first, and accept its loss"),
  yes,
  ...nodeOptions
}

export const remove = Command.make("remove", options, ({ dryRun, nodeId, ...target }) =>
  Effect.gen(function* () {
    if (dryRun) return yield* done(target.json, "Nothing was removed.", yield* sayLoss(target, nodeId))
    const removal = yield* confirmRemoval(target, nodeId)
    yield* carryOutRemoval(target, removal)
    const lost = removal.loss?.movesFirst === true ? { ...removal.loss, ...nothingLost } : removal.loss
    const directory =
      lost === undefined || lost.lostGroups.length === 0
        ? "You can delete its data directory once it is stopped."
        : "Its data directory has the only copy of that data."
    yield* done(target.json, `Removed node ${nodeId}. ${directory}`, { done: true, ...lost })
  })
).pipe(Command.withDescription("remove a node: move the data of a running one first, or report what is lost with a dead one"))
