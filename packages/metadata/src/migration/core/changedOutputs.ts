/**
 * Finds the rules and connectors of older data that now write something else. Each reason completes the sentence "With this release, ...".
 *
 * The checks read the text of a definition. They may name a job whose data never meet the change.
 */
import type { ConnectorOptions } from "@effectmq/schemas/metadata/Connector"
import type { Rule } from "@effectmq/schemas/metadata/Rule"
import { isObject } from "effect/Predicate"

/** What the data had before the migration. */
export interface Earlier {
  readonly level: number
  /** Times may have been written as numbers, by the level or by the setting `connectors.timestampsAsText`. */
  readonly mayWriteTimesAsNumbers: boolean
  /** The tenant has registered schemas. */
  readonly hasSchemas: boolean
}

const quotedJson = "text that is one JSON value is inserted into a JSON template as it is, unless its placeholder is in quotes"
const textTimes = "the dates and times of schemas are written as ISO 8601 text, unless they are wrapped in int()"
const logicalTypes = "a Protobuf wrapper or Struct is written as its content, and a date or time as text"
export const passedTombstones = "a tombstone is passed on, and deletes its key in a compacted topic or in a target"
const deadTombstones = "a tombstone becomes a dead letter, unless the connector has --tombstones"
const secondSpec = "the Iceberg table can get a second partition spec for scattered times"
const deletedRows = "a tombstone deletes its row in PostgreSQL"

const hasPlaceholderOutsideQuotes = (template: string): boolean => {
  if (!/^\s*[[{]/.test(template)) return false
  let quotes = 0
  const literals = template.split(/\$\{[^}]*\}/).slice(0, -1)
  return literals.some((literal) => (quotes += literal.replace(/\\./g, "").split('"').length - 1) % 2 === 0)
}

/** Keys, headers and topics are templates too. */
const hasJsonTemplate = (value: unknown): boolean =>
  typeof value === "string" ? hasPlaceholderOutsideQuotes(value) : isObject(value) && Object.values(value).some(hasJsonTemplate)

const ofDecoding = (definition: unknown, earlier: Earlier): ReadonlyArray<string | false> =>
  /schema_decode/i.test(JSON.stringify(definition))
    ? [earlier.mayWriteTimesAsNumbers && textTimes, earlier.level < 6 && logicalTypes]
    : []

export const changesOfRule = ({ actions, sql }: Rule, earlier: Earlier): ReadonlyArray<string> =>
  [
    earlier.level < 2 && actions.some(hasJsonTemplate) && quotedJson,
    // Only a stored topic has tombstones.
    earlier.level < 5 && sql.includes("$topics/") && /payload/i.test(JSON.stringify([sql, actions])) && passedTombstones,
    ...ofDecoding([sql, actions], earlier)
  ].filter((reason) => reason !== false)

const ofType = (options: ConnectorOptions, { hasSchemas, level }: Earlier): ReadonlyArray<string | false> => {
  switch (options.type) {
    case "webhook":
      return [
        level < 5 &&
          (options.tombstones ?? options.documentId) === undefined &&
          /payload/i.test(options.body ?? "") &&
          deadTombstones
      ]
    case "postgres":
      return [level < 6 && options.upsertKeys !== undefined && deletedRows]
    case "parquet":
      return [level < 6 && hasSchemas && logicalTypes, level < 10 && options.iceberg !== undefined && secondSpec]
    default:
      return []
  }
}

export const changesOfConnector = (options: ConnectorOptions, earlier: Earlier): ReadonlyArray<string> =>
  [
    earlier.level < 2 && hasJsonTemplate(options) && quotedJson,
    ...ofType(options, earlier),
    ...ofDecoding(options, earlier)
  ].filter((reason) => reason !== false)
