/** Decides what a webhook does with a record that has no value. */
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { Template } from "../../core/Template.js"
import { Refusal } from "../../Connector.js"

const notDescribed = new Refusal(
  "a tombstone would look like a record with empty fields: let the body use is_null(payload), or set --tombstones"
)

export const tombstoneHandling = ({
  batch,
  body,
  documentId,
  tombstones
}: OptionsOf<"webhook">): "delete" | "send" | "skip" | Refusal => {
  if (tombstones !== undefined) return tombstones
  if (documentId !== undefined) return "delete"
  if (body === undefined) return batch === undefined ? "send" : notDescribed
  const { onlyExpression, payloadUse } = new Template(body)
  return payloadUse === "fields" || onlyExpression === "payload" ? notDescribed : "send"
}
