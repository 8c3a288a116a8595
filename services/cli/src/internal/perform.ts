/**
 * Makes a call of the admin API that returns no body, and then reports what was done.
 */
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { type AdminCall, type AdminTarget, call } from "../AdminClient.js"
import { done } from "../Output.js"

export const perform = (options: AdminTarget & { readonly json: boolean }, request: AdminCall, sentence: string) =>
  Effect.zipRight(call(options, request, Schema.Undefined), done(options.json, sentence))
