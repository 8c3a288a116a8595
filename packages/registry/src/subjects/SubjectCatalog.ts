/**
 * A tenant's registry in one image of the metadata, as its API reads it. Methods throw `RegistryError`.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import {
  type Compatibility,
  type RegistryMode,
  type SchemaBinding,
  type StoredSchema,
  type SubjectConfig,
  type SubjectVersion,
  schemaBindings,
  storedSchemas,
  subjectConfigs,
  subjects
} from "@effectmq/schemas/metadata/Registry"
import { refusal } from "../RegistryError.js"
import { isLive, schemaOf, versionsOf } from "./storedSchemas.js"

export interface Registered extends SubjectVersion {
  readonly subject: string
}

/** What is derived from all subjects or schemas of a tenant, until they change. */
const usesBySet = new WeakMap<object, ReadonlyMap<number, ReadonlyArray<Registered>>>()

export const configName = (subject: string | undefined): string => (subject === undefined ? "tenant" : `subject/${subject}`)

export const subjectNotFound = (subject: string) => refusal("SubjectNotFound", `Subject '${subject}' not found.`)

export class SubjectCatalog {
  constructor(
    readonly image: Image,
    readonly tenant: string
  ) {}

  /** Sorted. */
  subjects(withDeleted: boolean): ReadonlyArray<string> {
    return Definitions.list(this.image, subjects, this.tenant).flatMap(({ name, value }) =>
      withDeleted || value.versions.some(isLive) ? [name] : []
    )
  }

  /** With the soft-deleted ones; none if there is no such subject. */
  allVersions(subject: string): ReadonlyArray<SubjectVersion> {
    return versionsOf(this.image, this.tenant, subject)
  }

  /** At least one. */
  versions(subject: string, withDeleted: boolean): ReadonlyArray<SubjectVersion> {
    const versions = this.allVersions(subject).filter((one) => withDeleted || isLive(one))
    if (versions.length === 0) throw subjectNotFound(subject)
    return versions
  }

  /** `version`: a number, or `latest` or -1. */
  version(subject: string, version: string | number, withDeleted: boolean): Registered {
    const isLatest = version === "latest" || String(version) === "-1"
    if (!isLatest && !/^[1-9]\d{0,9}$/.test(String(version))) {
      throw refusal("InvalidVersion", `The version '${version}' is not valid: it is a number from 1, or "latest".`)
    }
    const found = this.versions(subject, withDeleted).findLast((one) => isLatest || one.version === Number(version))
    if (found === undefined) throw refusal("VersionNotFound", `Version ${version} not found.`)
    return { subject, ...found }
  }

  schema(id: number): StoredSchema {
    const stored = schemaOf(this.image, this.tenant, id)
    if (stored === undefined) throw refusal("SchemaNotFound", `Schema ${id} not found.`)
    return stored
  }

  /** The versions that have the schema, soft-deleted ones too. */
  uses(id: number): ReadonlyArray<Registered> {
    const set = this.image.definitions.setOf(subjects.kind, this.tenant)
    let usesById = usesBySet.get(set)
    if (usesById === undefined) {
      const found = new Map<number, Array<Registered>>()
      for (const { name: subject, value } of Definitions.list(this.image, subjects, this.tenant)) {
        for (const one of value.versions) {
          if (!found.has(one.id)) found.set(one.id, [])
          found.get(one.id)?.push({ subject, ...one })
        }
      }
      usesBySet.set(set, found)
      usesById = found
    }
    return usesById.get(id) ?? []
  }

  /** The ids of the schemas that refer to one of these versions. */
  referrers(subject: string, versions: ReadonlyArray<number>): ReadonlyArray<number> {
    return Definitions.list(this.image, storedSchemas, this.tenant)
      .filter(({ value }) => value.references.some((one) => one.subject === subject && versions.includes(one.version)))
      .map(({ name }) => Number(name))
      .sort((left, right) => left - right)
  }

  /** As it was set for the subject, or without one for the tenant. */
  ownConfig(subject: string | undefined): SubjectConfig {
    return Definitions.get(this.image, subjectConfigs, this.tenant, configName(subject))?.value ?? {}
  }

  /** What holds. */
  config(subject: string | undefined): SubjectConfig & { readonly compatibility: Compatibility; readonly mode: RegistryMode } {
    const usual = this.ownConfig(undefined)
    const { compatibility = "BACKWARD", mode = "READWRITE", ...rest } = { ...usual, ...this.ownConfig(subject) }
    return { compatibility, mode: usual.mode === "READONLY_OVERRIDE" ? usual.mode : mode, ...rest }
  }

  /** Of the subject; without one, all. */
  bindings(subject?: string): ReadonlyArray<SchemaBinding> {
    return Definitions.list(this.image, schemaBindings, this.tenant).flatMap(({ value }) =>
      subject === undefined || value.subject === subject ? [value] : []
    )
  }
}
