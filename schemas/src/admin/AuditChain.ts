/**
 * The hash chain of the audit topic, for the broker that extends it and for whoever verifies it.
 */
import { createHash } from "node:crypto"
import type { AuditEntry, AuditRecord } from "./Audit.js"
import { type Json, stableJson } from "../json/StableJson.js"

const hashOf = (content: object): string =>
  createHash("sha256")
    .update(stableJson(content as Json))
    .digest("hex")

export const chained = (entry: AuditEntry, offset: number, previous: string): AuditRecord => {
  const content = { ...entry, offset, previous }
  return { ...content, hash: hashOf(content) }
}

/** What is wrong with the record at an offset. `previous` is undefined for the first that is kept. */
export const chainProblem = (
  { hash, ...content }: Readonly<Record<string, unknown>>,
  offset: number,
  previous: string | undefined
): string | undefined => {
  if (hash !== hashOf(content)) return `record ${offset} was altered: its hash does not match`
  if (content["offset"] !== offset) return `record ${content["offset"]} is at offset ${offset}: records were removed or moved`
  if (previous !== undefined && content["previous"] !== previous) return `record ${offset} does not follow the one before it`
  return undefined
}
