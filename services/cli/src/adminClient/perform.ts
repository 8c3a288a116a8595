/**
 * Makes a call of the admin API that returns no body, and then reports what was done.
 */
import type { RouteName } from "@effectmq/schemas/admin/AdminRoutes"
import * as Effect from "effect/Effect"
import { type AdminTarget, type CallInput, call } from "./AdminClient.js"
import type { CliFailure } from "../CliFailure.js"
import { done } from "../output/Output.js"
import { confirmLoss } from "../options/confirmation.js"

export const perform = <Name extends RouteName>(
  options: AdminTarget & { readonly json: boolean },
  route: Name,
  input: CallInput<Name>,
  sentence: string
) => Effect.andThen(call(options, route, input), done(options.json, sentence))

/** The same for a call that loses data, after the user has confirmed `loss`. */
export const performConfirmed = <Name extends RouteName>(
  options: AdminTarget & { readonly json: boolean; readonly yes: boolean },
  route: Name,
  input: CallInput<Name>,
  { loss, sentence }: { readonly loss: string | Effect.Effect<string | undefined, CliFailure>; readonly sentence: string }
) => Effect.andThen(confirmLoss(options, loss), perform(options, route, input, sentence))
