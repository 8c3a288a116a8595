/**
 * Checks a new JSON Schema against the meta-schema of its draft, with ajv.
 */
import type { Ajv, Options } from "ajv"
import { InvalidSchema } from "../../ParsedSchema.js"
import * as libraries from "../schemaLibraries.js"
import { isFields } from "../../payloads/values.js"
import { type Draft, draftOf } from "./drafts.js"
import { keyOf } from "./ExactNumbers.js"

const classByDraft: Readonly<Record<Draft, () => new (options: Options) => Ajv>> = {
  "draft-04": libraries.ajv04,
  "draft-07": () => libraries.ajv().Ajv,
  "2019-09": libraries.ajv2019,
  "2020-12": libraries.ajv2020
}

const checkersByDraft = new Map<Draft, Ajv>()

/** ajv's own `uniqueItems` takes quadratic time. */
const checkerOf = (draft: Draft): Ajv =>
  new (classByDraft[draft]())({ strict: false, logger: false, validateFormats: false }).removeKeyword("uniqueItems").addKeyword({
    keyword: "uniqueItems",
    type: "array",
    errors: false,
    error: { message: "must NOT have duplicate items" },
    validate: (isUnique: unknown, items: ReadonlyArray<unknown>) =>
      isUnique !== true || new Set(items.map(keyOf)).size === items.length
  })

/** Throws `InvalidSchema`. */
export const checkMetaSchema = (schema: unknown): void => {
  if (typeof schema === "boolean") return
  if (!isFields(schema)) throw new InvalidSchema("a JSON Schema is an object or a boolean")
  const draft = draftOf(schema)
  const checker = checkersByDraft.get(draft) ?? checkerOf(draft)
  checkersByDraft.set(draft, checker)
  const { $schema: _, ...rest } = schema
  if (checker.validateSchema(rest) !== true) throw new InvalidSchema(checker.errorsText(checker.errors, { dataVar: "schema" }))
}
