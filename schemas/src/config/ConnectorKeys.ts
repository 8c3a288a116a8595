/**
 * Keys that say where connectors may read their secrets.
 */
import { optionalText, textList } from "./Key.js"

export const connectorKeys = {
  "connectors.secrets.folder": optionalText({
    doc: "Folder whose files connectors may use as `${file:NAME}`. Put only their secrets there: an administrator can send them anywhere."
  }),
  "connectors.secrets.variables": textList({
    fallback: [],
    doc: "Environment variables that connectors may use as `${env:NAME}`."
  })
}
