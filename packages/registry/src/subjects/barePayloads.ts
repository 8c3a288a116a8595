/**
 * Protects payloads that do not name their schema. A binding decodes them by one version, and nothing records which version that was.
 * So no change may give a binding a version that would misread or refuse the payloads that it has accepted.
 */
import type { SchemaBinding, StoredSchema, SubjectVersion } from "@effectmq/schemas/metadata/Registry"
import * as Effect from "effect/Effect"
import type { SchemaSource } from "../ParsedSchema.js"
import { type RegistryError, refusal } from "../RegistryError.js"
import { withRefusals } from "../decided.js"
import { inThread } from "../inspection/inThread.js"
import type { SubjectCatalog } from "./SubjectCatalog.js"
import { isLive, sourceOf } from "./storedSchemas.js"

type Checked = Effect.Effect<void, RegistryError>

const schemaOf = (catalog: SubjectCatalog, { subject, version }: SchemaBinding): StoredSchema =>
  catalog.schema(catalog.version(subject, version ?? "latest", version !== undefined).id)

/** Without `framing`, Protobuf payloads may be bare too. Their publishers are protected as far as the compatibility level promises. */
const takesBare = (catalog: SubjectCatalog, binding: SchemaBinding): boolean => {
  const { type } = schemaOf(catalog, binding)
  if (binding.framing !== undefined) return binding.framing === "bare" && type !== "JSON"
  return type === "PROTOBUF" && /^(BACKWARD|FULL)/.test(catalog.config(binding.subject).compatibility)
}

const checkChange = (catalog: SubjectCatalog, binding: SchemaBinding, next: StoredSchema, advice: string): Checked =>
  Effect.gen(function* () {
    const [reader, writer] = [next, schemaOf(catalog, binding)].map((one) => sourceOf(catalog.image, catalog.tenant, one))
    const problems = yield* inThread("compareBare", reader, writer, binding.message)
    if (problems.length === 0) return
    throw refusal(
      "IncompatibleSchema",
      `The ${binding.target} ${binding.name} takes payloads without a schema id, which this change would misread or refuse: ${problems.join("; ")}. ${advice}`
    )
  }).pipe(withRefusals)

/** Checks a schema that is about to become the subject's latest version. */
export const checkLatest = (catalog: SubjectCatalog, subject: string, next: StoredSchema): Checked =>
  Effect.gen(function* () {
    const following = catalog.bindings(subject).filter(({ version }) => version === undefined)
    for (const message of new Set(following.map((binding) => binding.message))) {
      if (message !== undefined) yield* inThread("findMessage", sourceOf(catalog.image, catalog.tenant, next), message)
      const bare = following.find((binding) => binding.message === message && takesBare(catalog, binding))
      if (bare !== undefined) yield* checkChange(catalog, bare, next, "Bind it to its present version, or with the framing id.")
    }
  }).pipe(withRefusals)

/**
 * An open JSON object may have any value in a property that it does not declare. A binding that follows the latest version would refuse such
 * a payload once the property is declared. So, unless the subject has a policy, the next version is compared strictly with the latest one.
 */
export const problemsOfBareJson = (
  catalog: SubjectCatalog,
  subject: string,
  next: SchemaSource,
  latest: SubjectVersion
): Effect.Effect<ReadonlyArray<string>, RegistryError> =>
  Effect.gen(function* () {
    if (next.type !== "JSON" || !/^(BACKWARD|FULL)/.test(catalog.config(subject).compatibility)) return []
    const binding = catalog
      .bindings(subject)
      .find(({ framing, onInvalid, version }) => version === undefined && framing !== "id" && onInvalid !== "count")
    if (binding === undefined) return []
    const earlier = [{ version: latest.version, source: sourceOf(catalog.image, catalog.tenant, catalog.schema(latest.id)) }]
    const { problems } = yield* inThread("compare", next, { earlier, compatibility: "BACKWARD", isStrict: true, stepsBefore: 0 })
    const advice = `the ${binding.target} ${binding.name} would reject such payloads. If no publisher sends them, set the subject's compatibilityPolicy to LENIENT`
    return problems.length === 0 ? [] : [...problems, advice]
  })

/** Deleting the latest version makes an earlier one the latest. */
export const checkDeletion = (catalog: SubjectCatalog, subject: string, deleted: ReadonlyArray<number>): Checked => {
  const live = catalog.allVersions(subject).filter(isLive)
  const next = live.findLast(({ version }) => !deleted.includes(version))
  return next === undefined || next === live.at(-1) ? Effect.void : checkLatest(catalog, subject, catalog.schema(next.id))
}

export const checkBinding = (catalog: SubjectCatalog, binding: SchemaBinding): Checked =>
  Effect.gen(function* () {
    const next = schemaOf(catalog, binding)
    if (binding.message !== undefined)
      yield* inThread("findMessage", sourceOf(catalog.image, catalog.tenant, next), binding.message)
    const before = catalog.bindings().find(({ name, target }) => name === binding.name && target === binding.target)
    if (before?.framing !== "bare" || binding.framing !== "bare" || !takesBare(catalog, before)) return
    yield* checkChange(catalog, before, next, "Use a new topic for the new layout, or unbind it first.")
  }).pipe(withRefusals)
