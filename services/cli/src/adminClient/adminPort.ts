/**
 * Connects the code of `apply` and `export` with the command's client of the admin API and its exit codes.
 */
import { consentRequired } from "@effectmq/schemas/admin/AdminError"
import { type AdminPort, ApplyError } from "@effectmq/schemas/apply/AdminPort"
import * as Effect from "effect/Effect"
import { CliFailure, ConsentNeeded } from "../CliFailure.js"
import { type AdminTarget, call } from "./AdminClient.js"

export const toApplyError = (cause: CliFailure): ApplyError =>
  new ApplyError({
    message: cause.message,
    status: cause.status,
    error: cause instanceof ConsentNeeded ? consentRequired : undefined,
    cause
  })

export const toCliFailure = ({ cause, message }: ApplyError): CliFailure =>
  new CliFailure({ kind: cause instanceof CliFailure ? cause.kind : "failed", message })

/** Each call names its own tenant. */
export const adminPortOf =
  ({ admin, token }: AdminTarget): AdminPort =>
  (route, input) =>
    Effect.mapError(call({ admin, token }, route, input), toApplyError)
