/**
 * The decisions on deleting versions, on settings and on bindings. They throw `RegistryError`.
 */
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { checkFilter } from "@effectmq/metadata/core/deciders/validate"
import * as Definitions from "@effectmq/metadata/Definitions"
import {
  bindingName,
  type SchemaBinding,
  type SubjectConfig,
  type SubjectVersion,
  schemaBindings,
  schemaIds,
  storedSchemas,
  subjectConfigs,
  subjects
} from "@effectmq/schemas/metadata/Registry"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import { refusal } from "../RegistryError.js"
import { type SubjectCatalog, configName } from "./SubjectCatalog.js"
import { checkSubject, checkWritable, type Decision } from "./registration.js"
import { idOfGuid, isLive } from "./storedSchemas.js"

const checkUnused = (catalog: SubjectCatalog, subject: string, doomed: ReadonlyArray<number>, isPermanent: boolean): void => {
  const stays = (use: SubjectVersion & { readonly subject: string }) =>
    (isPermanent || isLive(use)) && !(use.subject === subject && doomed.includes(use.version))
  const referrer = catalog.referrers(subject, doomed).find((id) => catalog.uses(id).some(stays))
  if (referrer !== undefined)
    throw refusal("ReferenceExists", `Schema ${referrer} refers to what would be deleted of ${subject}.`)
  const hasMore = catalog.allVersions(subject).some((one) => isLive(one) && !doomed.includes(one.version))
  const bound = catalog.bindings(subject).find(({ version }) => (version === undefined ? !hasMore : doomed.includes(version)))
  if (bound !== undefined)
    throw refusal("ReferenceExists", `The ${bound.target} ${bound.name} is bound to ${subject}: unbind it first.`)
}

/** Schemas that no version has any more. */
const orphans = (
  catalog: SubjectCatalog,
  subject: string,
  doomed: ReadonlyArray<SubjectVersion>
): ReadonlyArray<Definitions.Step> => {
  const goes = (use: { readonly subject: string; readonly version: number }) =>
    use.subject === subject && doomed.some(({ version }) => version === use.version)
  return [...new Set(doomed.map(({ id }) => id))]
    .filter((id) => catalog.uses(id).every(goes))
    .flatMap((id) => {
      const { guid } = catalog.schema(id)
      const isIndexed = idOfGuid(catalog.image, catalog.tenant, guid) === id
      return [Definitions.remove(storedSchemas, String(id)), ...(isIndexed ? [Definitions.remove(schemaIds, guid)] : [])]
    })
}

/** One version, or without `version` all. Only what was soft-deleted can be deleted permanently. */
export const deleteVersions = (
  catalog: SubjectCatalog,
  subject: string,
  version: string | number | undefined,
  isPermanent: boolean
): Decision<ReadonlyArray<number>> => {
  const all = catalog.versions(subject, true)
  checkWritable(catalog, subject)
  const isLatest = version === "latest" || String(version) === "-1"
  const named = version === undefined ? all : [catalog.version(subject, version, isPermanent || !isLatest)]
  const [kind, what] = version === undefined ? (["Subject", ""] as const) : (["Version", ` version ${version}`] as const)
  if (isPermanent && named.some(isLive))
    throw refusal(`${kind}NotSoftDeleted`, `Subject '${subject}'${what} must be soft-deleted first.`)
  const doomed = isPermanent ? named : named.filter(isLive)
  if (doomed.length === 0) throw refusal(`${kind}SoftDeleted`, `Subject '${subject}'${what} is soft-deleted already.`)
  const numbers = doomed.map((one) => one.version)
  checkUnused(catalog, subject, numbers, isPermanent)
  const versions = all.flatMap((one) => (!numbers.includes(one.version) ? [one] : isPermanent ? [] : [{ ...one, deleted: true }]))
  const steps = [
    versions.length === 0 ? Definitions.remove(subjects, subject) : Definitions.put(subjects, subject, { versions }),
    ...(versions.some(isLive) ? [] : [Definitions.remove(subjectConfigs, configName(subject))]),
    ...(isPermanent ? orphans(catalog, subject, doomed) : [])
  ]
  return { result: numbers, steps }
}

/** A member that is undefined is unset, an absent one stays. `isForced`: the mode IMPORT may be set although there are schemas. */
export const configure = (
  catalog: SubjectCatalog,
  subject: string | undefined,
  changes: SubjectConfig,
  isForced: boolean
): Decision<SubjectConfig> => {
  if (subject !== undefined) checkSubject(subject)
  if (changes.mode === "IMPORT" && !isForced && catalog.config(subject).mode !== "IMPORT") {
    const isUsed = subject === undefined ? catalog.subjects(false).length > 0 : catalog.allVersions(subject).some(isLive)
    if (isUsed) throw refusal("NotPermitted", "There are schemas already: the import mode needs force=true.")
  }
  const entries = Object.entries({ ...catalog.ownConfig(subject), ...changes }).filter(([, value]) => value !== undefined)
  const config: SubjectConfig = Object.fromEntries(entries)
  const name = configName(subject)
  return {
    result: config,
    steps: [entries.length === 0 ? Definitions.remove(subjectConfigs, name) : Definitions.put(subjectConfigs, name, config)]
  }
}

export const bind = (catalog: SubjectCatalog, binding: SchemaBinding): Decision<SchemaBinding> => {
  const { deadLetterTopic, name, onInvalid, subject, target, version } = binding
  catalog.version(subject, version ?? "latest", false)
  const isTopic = (topic: string) => !isReservedTopic(topic) && topicOf(catalog.image, catalog.tenant, topic) !== undefined
  const wrong = (message: string) => refusal("BadRequest", message)
  const badFilter = target === "filter" ? checkFilter("filter", name) : undefined
  if (badFilter !== undefined) throw wrong(badFilter.message)
  if (target === "topic" && !isTopic(name)) throw refusal("NotFound", `there is no topic ${name}`)
  if (target === "exchange" && name === sharedExchange)
    throw wrong(`${name} carries the topics of MQTT: bind a filter, such as #`)
  if ((onInvalid === "dead-letter") !== (deadLetterTopic !== undefined))
    throw wrong("deadLetterTopic goes with onInvalid dead-letter")
  if (deadLetterTopic !== undefined && !isTopic(deadLetterTopic))
    throw refusal("NotFound", `there is no topic ${deadLetterTopic}`)
  if (deadLetterTopic !== undefined && topicOf(catalog.image, catalog.tenant, deadLetterTopic)?.mqttFilter !== undefined)
    throw wrong("a dead-letter topic must have no MQTT filter: forward its records with a rule")
  if (target === "topic" && deadLetterTopic === name) throw wrong("dead letters need a topic of their own")
  return { result: binding, steps: [Definitions.put(schemaBindings, bindingName(binding), binding)] }
}

export const unbind = (catalog: SubjectCatalog, which: Pick<SchemaBinding, "target" | "name">): Decision<void> => {
  if (Definitions.get(catalog.image, schemaBindings, catalog.tenant, bindingName(which)) === undefined) {
    throw refusal("NotFound", `no schema is bound to the ${which.target} ${which.name}`)
  }
  return { result: undefined, steps: [Definitions.remove(schemaBindings, bindingName(which))] }
}
