/**
 * Finds stored schemas and versions in an image of the metadata.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { type StoredSchema, type SubjectVersion, schemaIds, storedSchemas, subjects } from "@effectmq/schemas/metadata/Registry"
import { limits } from "../limits.js"
import { InvalidSchema, type SchemaSource } from "../ParsedSchema.js"

/** With the soft-deleted ones. */
export const versionsOf = (image: Image, tenant: string, subject: string): ReadonlyArray<SubjectVersion> =>
  Definitions.get(image, subjects, tenant, subject)?.value.versions ?? []

export const isLive = ({ deleted }: SubjectVersion): boolean => deleted !== true

export const schemaOf = (image: Image, tenant: string, id: number): StoredSchema | undefined =>
  Definitions.get(image, storedSchemas, tenant, String(id))?.value

export const idOfGuid = (image: Image, tenant: string, guid: string): number | undefined =>
  Definitions.get(image, schemaIds, tenant, guid)?.value

/** Throws `InvalidSchema`. */
export const sourceOf = (image: Image, tenant: string, root: Omit<StoredSchema, "guid">): SchemaSource => {
  const dependencies: Array<SchemaSource["dependencies"][number]> = []
  const names = new Set<string>()
  let length = 0
  const add = ({ references }: Pick<StoredSchema, "references">): void => {
    for (const { id, name } of references) {
      if (names.has(name)) continue
      const stored = schemaOf(image, tenant, id)
      if (stored?.type !== root.type) throw new InvalidSchema(`the reference ${name} is no schema of type ${root.type}`)
      length += stored.schema.length
      if (names.add(name).size > limits.dependenciesMax || length > limits.dependenciesLengthMax) {
        throw new InvalidSchema(
          `a schema refers to at most ${limits.dependenciesMax} others, of ${limits.dependenciesLengthMax} characters`
        )
      }
      add(stored)
      dependencies.push({ name, schema: stored.schema, descriptor: stored.descriptor })
    }
  }
  add(root)
  return { type: root.type, schema: root.schema, descriptor: root.descriptor, dependencies }
}
