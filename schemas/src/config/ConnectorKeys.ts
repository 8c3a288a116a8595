/**
 * Keys that say where connectors may read their secrets, and how they send records.
 */
import { oneOf, optionalText, textList } from "./Key.js"

export const connectorKeys = {
  "connectors.secrets.folder": optionalText({
    doc: "Folder whose files connectors can reference as `${file:NAME}`. Put only connector secrets there, because an administrator can send these files anywhere."
  }),
  "connectors.secrets.variables": textList({
    fallback: [],
    doc: "Environment variables that connectors may use as `${env:NAME}`."
  }),
  "connectors.undecidedRecords": oneOf(["stop", "repeat", "skip"], {
    fallback: "stop",
    doc: "What a PostgreSQL or Parquet connector does if it cannot tell whether its target has some records, for example after the restore of a backup that lacks the connector. `stop` raises an alarm, `repeat` can store them twice, and `skip` can lose them."
  })
}
