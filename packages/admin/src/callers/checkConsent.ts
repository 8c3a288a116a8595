/**
 * Stops a request that would destroy an only copy, or something that a rule or connector needs, until its caller has seen what is lost.
 * The command line and the dashboard show the refusal as a question, and then repeat the request with the consent.
 */
import { consentAdvice, consentRequired } from "@effectmq/schemas/admin/AdminError"
import * as Effect from "effect/Effect"
import { AdminError } from "../http/AdminRequest.js"
import { IsViewCall } from "./IsViewCall.js"

/** `loss` is one or more sentences. */
export const consentRefusal = (loss: string) =>
  new AdminError({ status: 409, error: consentRequired, message: loss + consentAdvice })

/** `findLoss` gives undefined if nothing is lost. The API of another product has no way to consent, and behaves as that product does. */
export const checkConsent = <E, R>(
  query: { readonly loss?: string | undefined },
  findLoss: Effect.Effect<string | undefined, E, R>
): Effect.Effect<void, E | AdminError, R> =>
  Effect.gen(function* () {
    if (query.loss === "accept" || (yield* IsViewCall)) return
    const loss = yield* findLoss
    if (loss !== undefined) return yield* consentRefusal(loss)
  })

/** Describes the loss if there are more messages than the caller has confirmed. `count` is undefined if they cannot be counted. */
export const lossBeyond = (
  confirmed: number | undefined,
  count: number | undefined,
  what: string,
  noun: string
): string | undefined => {
  if (confirmed === undefined || (count !== undefined && count <= confirmed)) return undefined
  const now =
    count === undefined ? `an unknown number of ${noun}s` : `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`
  return `${what} now has ${now}, but the loss of only ${confirmed.toLocaleString("en")} was confirmed.`
}

/** One consent covers all losses of a request, so its refusal must name them all. */
export const allLosses = (losses: ReadonlyArray<string | undefined>): string | undefined =>
  losses.filter((loss) => loss !== undefined).join(" ") || undefined
