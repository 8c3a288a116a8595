/**
 * The command that changes single settings of a group or a quota, all or none. The entry goes with its last setting.
 */
import { LimitReached, UnknownTenant } from "@effectmq/schemas/metadata/MetadataError"
import { configsKey } from "../image/Image.js"
import { limits } from "../limits.js"
import { type DecideOne, done, refuse } from "./Outcome.js"
import { configuredShareReached } from "./TenantShare.js"
import { checkText } from "./validate.js"

export const changeConfigs: DecideOne<"ChangeConfigs"> = (
  image,
  { kind, name, removed, tenant, values: given },
  _passedMs,
  configured
) => {
  const wrong = given.reduce(
    (first, { key, value }) => first ?? checkText("key", key, 1, 256) ?? checkText("value", value, 0, 256),
    checkText("name", name, 1)
  )
  if (wrong !== undefined) return refuse(wrong)
  if (!image.tenantsById.has(tenant)) return refuse(new UnknownTenant({ tenant }))
  const before = image.configsByKey.get(configsKey({ tenant, kind, name }))
  const valuesByKey = new Map(before?.values.map(({ key, value }) => [key, value]))
  for (const key of removed) valuesByKey.delete(key)
  for (const { key, value } of given) valuesByKey.set(key, value)
  if (before === undefined && valuesByKey.size === 0) return done()
  const share = { what: "groups with configs, and quotas", table: image.configsByKey, tenant }
  const full = before === undefined ? configuredShareReached(configured, "configsMax", share) : undefined
  if (full !== undefined) return refuse(full)
  if (valuesByKey.size > limits.settingsPerTopicMax) {
    return refuse(new LimitReached({ what: "settings", max: limits.settingsPerTopicMax }))
  }
  const values = [...valuesByKey.keys()].sort().map((key) => ({ key, value: valuesByKey.get(key) as string }))
  return done({ _tag: "ConfigsPut", tenant, kind, name, values })
}
