/**
 * Every refusal of the admin API: the HTTP status says what kind, the body says why. `error` is a stable name for programs, the
 * tag of the refusal behind it; `message` is for people.
 */
import * as Schema from "effect/Schema"

// The annotation keeps Effect out of the dashboard, which imports the constants below.
export const AdminErrorBody = /* @__PURE__ */ Schema.Struct({ error: Schema.String, message: Schema.String })
export type AdminErrorBody = typeof AdminErrorBody.Type

/** The `error` of a request that would lose data which its name does not mention. The same request with `?loss=accept` is carried out. */
export const consentRequired = "ConsentRequired"

/** Ends the message of that refusal. A client that asks its user leaves it out. */
export const consentAdvice = "\nTo accept this, repeat the request with ?loss=accept."

/** Header of an answer about data that a replaced part of the broker may ignore. */
export const warningHeader = "effectmq-warning"

/** Header of an answer that no majority of the cluster confirmed: why. */
export const staleHeader = "effectmq-stale"

/** The refusal of a resend that has skipped dead letters. Its body also has the fields of `Resent`. */
export const notAllSent = "NotAllSent"
