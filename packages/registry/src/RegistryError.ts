/**
 * A refusal of the registry, with the code that Confluent's API has for it. The first three digits are the HTTP status.
 */
import * as Data from "effect/Data"

const codes = {
  BadRequest: 400,
  Unauthorized: 40101,
  Forbidden: 40301,
  NotFound: 404,
  SubjectNotFound: 40401,
  VersionNotFound: 40402,
  SchemaNotFound: 40403,
  SubjectSoftDeleted: 40404,
  SubjectNotSoftDeleted: 40405,
  VersionSoftDeleted: 40406,
  VersionNotSoftDeleted: 40407,
  CompatibilityNotSet: 40408,
  ModeNotSet: 40409,
  IncompatibleSchema: 40901,
  Exists: 412,
  InvalidSchema: 42201,
  InvalidVersion: 42202,
  InvalidCompatibility: 42203,
  InvalidMode: 42204,
  NotPermitted: 42205,
  ReferenceExists: 42206,
  IdDoesNotMatch: 42207,
  InvalidSubject: 42208,
  SchemaTooLarge: 42209
} as const

export class RegistryError extends Data.TaggedError("RegistryError")<{
  readonly reason: keyof typeof codes
  readonly message: string
}> {
  get code(): number {
    return codes[this.reason]
  }

  get status(): number {
    return Number(String(this.code).slice(0, 3))
  }
}

export const refusal = (reason: RegistryError["reason"], message: string): RegistryError => new RegistryError({ reason, message })
