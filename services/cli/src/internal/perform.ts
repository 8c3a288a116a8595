/**
 * Makes a call of the admin API that returns no body, and then reports what was done.
 */
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { type AdminCall, type AdminTarget, call } from "../AdminClient.js"
import type { CliFailure } from "../CliFailure.js"
import { done } from "../Output.js"
import { confirmLoss } from "./confirmation.js"

export const perform = (options: AdminTarget & { readonly json: boolean }, request: AdminCall, sentence: string) =>
  Effect.zipRight(call(options, request, Schema.Undefined), done(options.json, sentence))

/** The same for a call that loses data, after the user has confirmed `loss`. */
export const performConfirmed = (
  options: AdminTarget & { readonly json: boolean; readonly yes: boolean },
  request: AdminCall,
  { loss, sentence }: { readonly loss: string | Effect.Effect<string | undefined, CliFailure>; readonly sentence: string }
) => Effect.zipRight(confirmLoss(options, loss), perform(options, request, sentence))
