/**
 * Keys of the audit topic.
 */
import { flag, integer } from "./Key.js"

export const auditKeys = {
  "audit.enabled": flag({
    fallback: false,
    doc: "Whether logins, denials and changes go to the [audit topic](../how-to/audit.md). Set it on all nodes."
  }),
  "audit.retentionDays": integer({ fallback: 365, min: 1, max: 36_500, unit: "days", doc: "How long audit records are kept." }),
  "audit.retentionBytes": integer({
    fallback: 1024 * 1024 * 1024,
    min: 1024 * 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Maximum size of each of the two audit chains."
  })
}
