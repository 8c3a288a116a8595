/**
 * The decisions on a new schema: whether it is valid, known already, and compatible, and which id and version it gets. Those that are
 * not effects throw `RegistryError` or `InvalidSchema`.
 */
import { createHash } from "node:crypto"
import * as Definitions from "@effectmq/metadata/Definitions"
import { clusterMirrors, followsSchemas, schemaIdsLeftToSource } from "@effectmq/schemas/metadata/ClusterMirror"
import {
  type SchemaReference,
  type SchemaType,
  type StoredSchema,
  type SubjectVersion,
  schemaIds,
  storedSchemas,
  subjects
} from "@effectmq/schemas/metadata/Registry"
import { type Json, stableJson } from "@effectmq/schemas/json/StableJson"
import * as Effect from "effect/Effect"
import { limits } from "../limits.js"
import { InvalidSchema } from "../ParsedSchema.js"
import { type RegistryError, refusal } from "../RegistryError.js"
import { checkLatest, problemsOfBareJson } from "./barePayloads.js"
import { withRefusals } from "../decided.js"
import { type EarlierVersion, inspections, lengthOf, tooManyVersions } from "../inspection/inspect.js"
import { inThread } from "../inspection/inThread.js"
import type { SubjectCatalog, Registered } from "./SubjectCatalog.js"
import { guidOfHex } from "../payloads/guidOfHex.js"
import { idOfGuid, isLive, schemaOf, sourceOf } from "./storedSchemas.js"

export interface SchemaInput {
  readonly type: SchemaType
  readonly schema: string
  /** The version -1 is the latest. */
  readonly references?: ReadonlyArray<SchemaReference> | undefined
  readonly metadata?: Json | undefined
  readonly ruleSet?: Json | undefined
  /** Store it in normal form. Lookups ignore how a schema is written in any case. */
  readonly normalize?: boolean | undefined
  readonly id?: number | undefined
  readonly version?: number | undefined
  /** The caller owns the subject's type, and its publishers write no undeclared property. Used if the subject has no policy of its own. */
  readonly isLenient?: boolean | undefined
}

export interface Candidate {
  readonly stored: StoredSchema
  readonly isLenient?: boolean | undefined
}

/** What a change writes. `id` is one that the counter must not give out again. */
export interface Decision<A> {
  readonly result: A
  readonly steps: ReadonlyArray<Definitions.Step>
  readonly id?: number
}

const idMax = 2 ** 31 - 1
const runVersionsMax = 50
/** Producers look their schemas up. One this short is parsed in milliseconds, and does not wait for the thread. */
const shortLengthMax = 8 * 1024

export const checkSubject = (subject: string): void => {
  if (subject.length === 0 || subject.length > limits.subjectLengthMax || /\p{Cc}/u.test(subject)) {
    throw refusal("InvalidSubject", `A subject has 1 to ${limits.subjectLengthMax} characters, and no control characters.`)
  }
}

export const checkWritable = (catalog: SubjectCatalog, subject: string): void => {
  if (catalog.config(subject).mode.startsWith("READONLY"))
    throw refusal("NotPermitted", `Subject ${subject} is in read-only mode.`)
}

export const candidateOf = (
  catalog: SubjectCatalog,
  subject: string,
  input: SchemaInput
): Effect.Effect<Candidate, RegistryError> =>
  Effect.gen(function* () {
    const { schema, type } = input
    if (schema.length > limits.schemaLengthMax)
      throw refusal("SchemaTooLarge", `A schema has at most ${limits.schemaLengthMax} characters.`)
    const given = input.references ?? []
    if (given.length > limits.dependenciesMax)
      throw new InvalidSchema(`a schema refers to at most ${limits.dependenciesMax} others`)
    const references = given.map((reference) => {
      const found = catalog
        .allVersions(reference.subject)
        .findLast((one) => (reference.version === -1 ? isLive(one) : one.version === reference.version))
      if (found !== undefined) return { name: reference.name, subject: reference.subject, version: found.version, id: found.id }
      throw new InvalidSchema(
        `the reference ${reference.name} is to version ${reference.version} of ${reference.subject}, which is not there`
      )
    })
    const source = sourceOf(catalog.image, catalog.tenant, { type, schema, references })
    const isNormalized = (input.normalize ?? catalog.config(subject).normalize) === true
    const isShort = lengthOf(source) <= shortLengthMax
    const { identity: own, text } = isShort
      ? inspections.describe(source, isNormalized)
      : yield* inThread("describe", source, isNormalized)
    if (text.schema.length > limits.schemaLengthMax) throw refusal("SchemaTooLarge", "As text, the schema is too large.")
    const [metadata, ruleSet] = [input.metadata, input.ruleSet].map((json) => (json === undefined ? undefined : stableJson(json)))
    const identity = JSON.stringify([type, own, references.map((one) => stableJson(one)).sort(), metadata, ruleSet])
    const guid = guidOfHex(createHash("sha256").update(identity).digest("hex").slice(0, 32))
    return { stored: { type, ...text, references, guid, metadata, ruleSet }, isLenient: input.isLenient }
  }).pipe(withRefusals)

export const lookUp = (
  catalog: SubjectCatalog,
  subject: string,
  { stored }: Candidate,
  withDeleted: boolean
): Registered | undefined => {
  const equal = catalog.allVersions(subject).filter(({ id }) => catalog.schema(id).guid === stored.guid)
  const found = equal.findLast(isLive) ?? (withDeleted ? equal.at(-1) : undefined)
  return found && { subject, ...found }
}

/** Refuses it where what would be stored could not be used. */
export const verify = ({ image, tenant }: SubjectCatalog, { stored }: Candidate): Effect.Effect<void, RegistryError> =>
  withRefusals(Effect.suspend(() => inThread("verify", sourceOf(image, tenant, stored))))

/** The versions with their sources, in runs that are compared in one call each. */
function* runsOf(catalog: SubjectCatalog, versions: ReadonlyArray<SubjectVersion>): Generator<ReadonlyArray<EarlierVersion>> {
  // Without their references, so that most checks that are too long are refused before any work.
  let length = 0
  for (const { id, version } of versions) {
    length += catalog.schema(id).schema.length
    if (length > limits.checkLengthMax) throw tooManyVersions(version)
  }
  let run: Array<EarlierVersion> = []
  let runLength = 0
  length = 0
  for (const { id, version } of versions) {
    const source = sourceOf(catalog.image, catalog.tenant, catalog.schema(id))
    runLength += lengthOf(source)
    if (length + runLength > limits.checkLengthMax) throw tooManyVersions(version)
    if (run.push({ version, source }) < runVersionsMax && runLength < limits.schemaLengthMax) continue
    yield run
    length += runLength
    run = []
    runLength = 0
  }
  if (run.length > 0) yield run
}

/** By the subject's level. `only`: against this version, whatever the level says of others. */
export const problemsOf = (
  catalog: SubjectCatalog,
  subject: string,
  { isLenient, stored }: Candidate,
  only?: SubjectVersion
): Effect.Effect<ReadonlyArray<string>, RegistryError> =>
  Effect.gen(function* () {
    const { compatibility, compatibilityPolicy } = catalog.config(subject)
    if (compatibility === "NONE") return []
    const live = catalog.allVersions(subject).filter(isLive)
    const versions = only === undefined ? live.slice(compatibility.endsWith("TRANSITIVE") ? 0 : -1).reverse() : [only]
    const source = sourceOf(catalog.image, catalog.tenant, stored)
    const isStrict = compatibilityPolicy === "STRICT"
    let stepsBefore = 0
    for (const earlier of runsOf(catalog, versions)) {
      const { problems, steps } = yield* inThread("compare", source, { earlier, compatibility, isStrict, stepsBefore })
      if (problems.length > 0) return problems
      stepsBefore = steps
    }
    const latest = live.at(-1)
    const hasPolicy = compatibilityPolicy !== undefined || isLenient === true
    if (hasPolicy || latest === undefined || versions[0].version !== latest.version) return []
    return yield* problemsOfBareJson(catalog, subject, source, latest)
  }).pipe(withRefusals)

const checkNumber = (what: string, value: number): number => {
  if (!Number.isInteger(value) || value < 1 || value > idMax) throw new InvalidSchema(`${what} is a number from 1 to ${idMax}`)
  return value
}

/** `lastId`: the highest so far. */
export const register = (
  catalog: SubjectCatalog,
  subject: string,
  input: SchemaInput,
  candidate: Candidate,
  lastId: number
): Effect.Effect<Decision<Registered>, RegistryError> =>
  Effect.gen(function* () {
    const { image, tenant } = catalog
    const { stored } = candidate
    const versions = catalog.allVersions(subject)
    const isImport = catalog.config(subject).mode === "IMPORT"
    checkWritable(catalog, subject)
    if (isImport !== (input.id !== undefined)) {
      throw refusal(
        "NotPermitted",
        `Subject ${subject} is ${isImport ? "in import mode: a schema needs its id" : "not in import mode"}.`
      )
    }
    const next = (versions.at(-1)?.version ?? 0) + 1
    const version = checkNumber("a version", input.version ?? next)
    if (!isImport && version !== next) throw new InvalidSchema(`the next version is ${next}, not ${version}`)
    if (versions.some((one) => one.version === version))
      throw refusal("NotPermitted", `Subject ${subject} has a version ${version}.`)
    if (versions.length >= limits.versionsPerSubjectMax) {
      throw refusal("NotPermitted", `A subject has at most ${limits.versionsPerSubjectMax} versions: delete some permanently.`)
    }
    yield* verify(catalog, candidate)
    const problems = isImport ? [] : yield* problemsOf(catalog, subject, candidate)
    if (problems.length > 0) {
      const level = catalog.config(subject).compatibility
      throw refusal("IncompatibleSchema", `The schema is incompatible with subject ${subject} (${level}): ${problems.join("; ")}`)
    }
    if (versions.every((one) => !isLive(one) || one.version < version)) yield* checkLatest(catalog, subject, stored)

    const knownId = idOfGuid(image, tenant, stored.guid)
    const hasSource = Definitions.list(image, clusterMirrors, tenant).some(({ value }) => followsSchemas(value))
    const id = checkNumber("an id", input.id ?? knownId ?? lastId + 1 + (hasSource ? schemaIdsLeftToSource : 0))
    const existing = schemaOf(image, tenant, id)
    if (existing !== undefined && existing.guid !== stored.guid) throw refusal("NotPermitted", `Another schema has the id ${id}.`)
    const steps = [
      Definitions.put(subjects, subject, {
        versions: [...versions, { version, id }].sort((left, right) => left.version - right.version)
      }),
      ...(existing === undefined ? [Definitions.put(storedSchemas, String(id), stored)] : []),
      ...(knownId === undefined ? [Definitions.put(schemaIds, stored.guid, id)] : [])
    ]
    return { result: { subject, version, id }, steps, id }
  }).pipe(withRefusals)
