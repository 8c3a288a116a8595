/**
 * Lists what is wrong with a value that a schema has refused, for the error texts of the API, the settings and the commands.
 */
import type * as Schema from "effect/Schema"
import * as SchemaIssue from "effect/SchemaIssue"

export const issuesOf = ({ issue }: Schema.SchemaError) =>
  SchemaIssue.makeFormatterStandardSchemaV1()(issue).issues.map(({ message, path = [] }) => ({
    message,
    path: path as ReadonlyArray<PropertyKey>
  }))
