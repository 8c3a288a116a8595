/**
 * Keys that say where connectors may read their secrets, and how they send records.
 */
import { flag, oneOf, optionalText, textList } from "./Key.js"

export const connectorKeys = {
  "connectors.secrets.folder": optionalText({
    doc: "Folder whose files connectors can reference as `${file:NAME}`. Put only connector secrets there, because an administrator can send these files anywhere."
  }),
  "connectors.secrets.variables": textList({
    fallback: [],
    doc: "Environment variables that connectors may use as `${env:NAME}`."
  }),
  "connectors.shovelsKeepOrder": flag({
    fallback: true,
    doc: "Whether a shovel without `--prefetch` sends the records of a partition one at a time, so that a full queue cannot reorder them."
  }),
  "connectors.timestampsAsText": flag({
    fallback: true,
    doc: "Whether SQL rules and connectors write an Avro `timestamp-millis` and a computed time as ISO 8601 text, like all other times. Otherwise it is a number, which a reader can take for another unit. Below compatibility level 6, this setting decides for all dates and times."
  }),
  "connectors.undecidedRecords": oneOf(["stop", "repeat", "skip"], {
    fallback: "stop",
    doc: "What a PostgreSQL or Parquet connector does if it cannot tell whether its target has some records, for example after the restore of a backup that lacks the connector. `stop` raises an alarm, `repeat` can store them twice, and `skip` can lose them."
  })
}
