/**
 * The command that writes and deletes definitions of one tenant: all or none, and only if its conditions hold.
 */
import { DefinitionChanged, LimitReached, UnknownTenant } from "@effectmq/schemas/metadata/MetadataError"
import { compatibilityLevel, migrationNotes } from "@effectmq/schemas/metadata/CompatibilityLevel"
import type { DefinitionWrite } from "@effectmq/schemas/metadata/Definition"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { savedUsage } from "@effectmq/schemas/metadata/TenantUsage"
import { limitInForce, settingByLimit } from "../ConfiguredLimits.js"
import type { DefinitionTable } from "../image/DefinitionTable.js"
import { type DecideOne, done, refuse } from "./Outcome.js"
import { quotaInForce } from "./quotaInForce.js"
import { shareOf } from "./TenantShare.js"
import { checkText, invalid } from "./validate.js"

const checkWrite = ({ kind, name }: DefinitionWrite) =>
  /^[a-z0-9-]{1,64}$/.test(kind)
    ? checkText("name", name, 1)
    : invalid("kind", kind, "1 to 64 lowercase letters, digits or hyphens")

/** A tenant at its limits must not keep its cluster from starting, from finishing an upgrade, or from counting usage. */
const unlimitedKinds: ReadonlySet<string> = new Set([migrationNotes.kind, compatibilityLevel.kind, savedUsage.kind])

/** What is over a limit already may still shrink. */
const overLimit = (what: string, max: number, before: number, after: number, setting: string | undefined) =>
  after > max && after > before ? new LimitReached({ what, max, setting }) : undefined

export const changeDefinitions: DecideOne<"ChangeDefinitions"> = (
  image,
  { conditions, quotas, tenant, writes },
  _passedMs,
  configured
) => {
  if (!image.tenantsById.has(tenant)) return refuse(new UnknownTenant({ tenant }))
  const before = image.definitions
  for (const { kind, name, revision: expected } of conditions) {
    const revision = before.setOf(kind, tenant).byName.get(name)?.revision ?? 0
    if (revision !== expected) return refuse(new DefinitionChanged({ tenant, kind, name, revision }))
  }

  // The last write of a name counts.
  const lastWrites = new Map<string, DefinitionWrite>()
  for (const write of writes) {
    const wrong = checkWrite(write)
    if (wrong !== undefined) return refuse(wrong)
    lastWrites.set(`${write.kind}/${write.name}`, write)
  }
  const effective = [...lastWrites.values()].filter(
    ({ kind, name, value }) => value !== null || before.setOf(kind, tenant).byName.has(name)
  )
  // The version of the reply: `CommandApplied` follows these events.
  const revision = image.version + effective.length + 1
  const events: Array<MetadataEvent> = []
  let after: DefinitionTable = before
  for (const { kind, name, value } of effective) {
    if (value === null) {
      after = after.delete({ tenant, kind, name })
      events.push({ _tag: "DefinitionDeleted", tenant, kind, name })
    } else {
      after = after.put({ tenant, kind, name, revision, value })
      events.push({ _tag: "DefinitionPut", tenant, kind, name, revision, value })
    }
  }

  if (writes.some(({ kind }) => unlimitedKinds.has(kind))) return done(...events)

  const [held, holds] = [before.heldBy(tenant), after.heldBy(tenant)]
  const sizeMax = shareOf(Math.floor(limitInForce("definitionsMax", configured) / 2), before.size - held.size)
  const charactersMax = shareOf(Math.floor(limitInForce("definitionsLengthMax", configured) / 2), before.length - held.length)
  let over =
    overLimit("definitions in a tenant", sizeMax, held.size, holds.size, settingByLimit.definitionsMax) ??
    overLimit(
      "characters in the definitions of a tenant",
      charactersMax,
      held.length,
      holds.length,
      settingByLimit.definitionsLengthMax
    )
  for (const quota of quotas) {
    const { countMax, kind, lengthMax, setting } = quotaInForce(quota, configured)
    const [was, is] = [before.setOf(kind, tenant), after.setOf(kind, tenant)]
    over ??=
      overLimit(`${kind} definitions in a tenant`, countMax, was.byName.size, is.byName.size, setting) ??
      overLimit(`characters in the ${kind} definitions of a tenant`, lengthMax, was.length, is.length, setting)
  }
  return over === undefined ? done(...events) : refuse(over)
}
