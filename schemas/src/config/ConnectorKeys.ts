/**
 * Keys that say where connectors may read their secrets.
 */
import { optionalText, textList } from "./Key.js"

export const connectorKeys = {
  "connectors.secrets.folder": optionalText({
    doc: "Folder whose files connectors can reference as `${file:NAME}`. Put only connector secrets there, because an administrator can send these files anywhere."
  }),
  "connectors.secrets.variables": textList({
    fallback: [],
    doc: "Environment variables that connectors may use as `${env:NAME}`."
  })
}
