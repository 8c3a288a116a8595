/**
 * Commands on who is let in and what they may do: users, rules, bans.
 */
import {
  LimitReached,
  UnknownAcl,
  UnknownBan,
  UnknownTenant,
  UnknownUser,
  UserChanged
} from "@effectmq/schemas/metadata/MetadataError"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import type { CommandOf } from "@effectmq/schemas/metadata/MetadataCommand"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { ScramVerifier } from "@effectmq/schemas/metadata/User"
import type { Validity } from "@effectmq/schemas/metadata/Validity"
import { validityProblem } from "@effectmq/schemas/metadata/WeeklyHours"
import { aclOf, banKey, type Image, userOf } from "../image/Image.js"
import { limitInForce, settingByLimit } from "../ConfiguredLimits.js"
import { limits } from "../limits.js"
import type { TenantAcl } from "../image/TenantAcl.js"
import { type DecideOne, defined, done, fieldsOf, put, refuse } from "./Outcome.js"
import { configuredShareReached, type TableGrowth } from "./TenantShare.js"
import { userDeletion } from "./userDeletion.js"
import {
  checkAddress,
  checkFilter,
  checkInt,
  checkPrincipalName,
  checkText,
  checkUserName,
  invalid,
  invalidBecause
} from "./validate.js"

const checkPasswordHash = (hash: string | undefined) =>
  hash === undefined || (hash.length <= limits.textLengthMax && /^\$[a-z0-9-]{1,32}(\$[A-Za-z0-9+/=.,_-]*){1,5}$/.test(hash))
    ? undefined
    : invalid("passwordHash", "(not shown)", "a hash in PHC string format")

const isBase64 = (text: string, bytesMin: number, bytesMax: number): boolean =>
  text.length % 4 === 0 &&
  /^[A-Za-z0-9+/]+={0,2}$/.test(text) &&
  Buffer.byteLength(text, "base64") >= bytesMin &&
  Buffer.byteLength(text, "base64") <= bytesMax

/** RFC 7677 section 4 wants 4096 iterations or more; keys are as long as the digest. */
const checkScram = (field: "scram" | "scram512", scram: ScramVerifier | undefined, keyBytes: number) => {
  if (scram === undefined) return undefined
  if (!isBase64(scram.salt, 1, 256)) return invalid(`${field}.salt`, "(not shown)", "1 to 256 bytes in base64")
  for (const key of ["storedKey", "serverKey"] as const) {
    if (!isBase64(scram[key], keyBytes, keyBytes)) return invalid(`${field}.${key}`, "(not shown)", `${keyBytes} bytes in base64`)
  }
  return checkInt(`${field}.iterations`, scram.iterations, 4096, 100_000_000)
}

/** The users of that name and password hash in other tenants. Sorted, because the order of the events must not depend on the image's history. */
const otherAccounts = (image: Image, tenant: string, name: string, passwordHash: string) =>
  [...image.tenantsById.keys()].sort().flatMap((other) => {
    const user = other === tenant ? undefined : userOf(image, other, name)
    return user?.passwordHash === passwordHash ? [user] : []
  })

export const putUser: DecideOne<"PutUser"> = (image, command, _passedMs, configured) => {
  const { replacing, withCopies, preconditions: _, ...user } = command
  const { tenant, name } = user
  const known = userOf(image, tenant, name)
  const created = known === undefined
  // One from before there was such a rule stays, and may be changed.
  const wrong =
    (created ? checkUserName("name", name) : undefined) ??
    checkPasswordHash(command.passwordHash) ??
    checkScram("scram", command.scram, 32) ??
    checkScram("scram512", command.scram512, 64)
  if (wrong !== undefined) return refuse(wrong)
  if (!image.tenantsById.has(tenant)) return refuse(new UnknownTenant({ tenant }))
  const full = created
    ? configuredShareReached(configured, "usersMax", { what: "users", table: image.usersByName, tenant })
    : undefined
  if (full !== undefined) return refuse(full)
  const isExpected = replacing === undefined || (replacing === null ? created : known?.passwordHash === replacing)
  if (!isExpected) return refuse(new UserChanged({ tenant, name, exists: !created }))
  const { atMs: updatedAtMs, passwordHash } = command
  const copies = withCopies === true && typeof replacing === "string" ? otherAccounts(image, tenant, name, replacing) : []
  return put(
    created,
    { _tag: "UserPut", ...fieldsOf(user), updatedAtMs },
    ...copies.map((copy): MetadataEvent => defined({ ...copy, _tag: "UserPut", passwordHash, updatedAtMs }))
  )
}

export const deleteUser: DecideOne<"DeleteUser"> = (image, { tenant, name }) =>
  userOf(image, tenant, name) === undefined
    ? refuse(new UnknownUser({ tenant, name }))
    : done(...userDeletion(image, tenant, name))

export const checkValidity = (validity: Validity | undefined) => {
  const [field, expected] = (validity && validityProblem(validity)) ?? []
  return field === undefined || expected === undefined ? undefined : invalid(`validity.${field}`, validity?.[field], expected)
}

const checkAcl = ({ id, position, who, filter, names, keys, action, retain, operation, prefix, validity }: AclRule) =>
  checkText("id", id, 1, 256) ??
  checkInt("position", position, -2147483648, 2147483647) ??
  (who.user === undefined ? undefined : checkPrincipalName("who.user", who.user)) ??
  (who.clientId === undefined ? undefined : checkText("who.clientId", who.clientId, 1, limits.filterBytesMax)) ??
  (who.role === undefined ? undefined : checkText("who.role", who.role, 1, 256)) ??
  checkValidity(validity) ??
  checkAddress("who.address", who.address) ??
  checkFilter("filter", filter) ??
  (prefix === true && /[+#]|%[cu]/.test(filter)
    ? invalid("filter", filter, "plain text without wildcards, because the filter is a prefix")
    : undefined) ??
  (operation !== undefined && filter === "#"
    ? invalidBecause("filter", filter, "a rule with an operation must use + to match all topics")
    : undefined) ??
  checkNames(names, filter) ??
  checkKeys({ action, keys, names, retain })

/** A rule for names says nothing of topics. */
const checkNames = (names: string | undefined, filter: string) => {
  if (names === undefined) return undefined
  if (filter !== "#") return invalidBecause("filter", filter, "a rule for exchange and queue names must have the filter #")
  return checkExpression("names", names)
}

const checkKeys = ({ action, keys, names, retain }: Pick<AclRule, "action" | "keys" | "names" | "retain">) => {
  if (keys === undefined) return undefined
  if (names === undefined) return invalidBecause("keys", keys, "a rule for keys needs the names of its exchanges")
  if (action === "configure") return invalid("action", action, "publish, subscribe or all in a rule for keys")
  if (retain !== undefined) return invalidBecause("retain", retain, "a routing key has no retain flag")
  return checkExpression("keys", keys)
}

const checkExpression = (field: string, expression: string) => {
  const wrong = checkText(field, expression, 0)
  if (wrong !== undefined) return wrong
  try {
    new RegExp(expression)
  } catch {
    return invalid(field, expression, "a regular expression")
  }
  return undefined
}

/** Why there can be no such rule; undefined where there can. */
export const ruleError = (image: Image, rule: AclRule) => {
  const wrong = checkAcl(rule)
  if (wrong !== undefined) return wrong
  if (rule.retain !== undefined && (rule.action === "subscribe" || rule.action === "configure")) {
    return invalidBecause("retain", rule.retain, "a subscription has no retain flag")
  }
  return image.tenantsById.has(rule.tenant) ? undefined : new UnknownTenant({ tenant: rule.tenant })
}

/** Room between positions, so that a rule can be put between two others. */
const positionStep = 10

/** The position of the rule with this id or, for a new rule, one before or behind all rules. */
export const positionFor = (rules: ReadonlyArray<AclRule>, id: string | undefined, placement: "first" | "last"): number =>
  rules.find((rule) => rule.id === id)?.position ??
  (placement === "first" ? (rules[0]?.position ?? 0) - positionStep : (rules.at(-1)?.position ?? 0) + positionStep)

/** As `positionFor`, without reading all rules. */
export const positionIn = (acl: TenantAcl, id: string | undefined, placement: "first" | "last"): number => {
  const ends = [acl.rules.first, acl.rules.last].filter((rule) => rule !== undefined)
  return (id === undefined ? undefined : acl.get(id))?.position ?? positionFor(ends, undefined, placement)
}

export const putAcl: DecideOne<"PutAcl"> = (image, { placement, preconditions: _, ...given }, _passedMs, configured) => {
  const { tenant, id } = given
  const acl = aclOf(image, tenant)
  const command = placement === undefined ? given : { ...given, position: positionIn(acl, id, placement) }
  const wrong = ruleError(image, command)
  if (wrong !== undefined) return refuse(wrong)
  const created = acl.get(id) === undefined
  const max = limitInForce("aclRulesPerTenantMax", configured)
  if (created && acl.size >= max)
    return refuse(new LimitReached({ what: "rules in a tenant", max, setting: settingByLimit.aclRulesPerTenantMax }))
  const { validity, who } = command
  return put(created, {
    _tag: "AclPut",
    ...fieldsOf(command),
    who: defined(who),
    ...(validity && { validity: defined(validity) })
  })
}

export const deleteAcl: DecideOne<"DeleteAcl"> = (image, { tenant, id }) =>
  aclOf(image, tenant).get(id) !== undefined ? done({ _tag: "AclDeleted", tenant, id }) : refuse(new UnknownAcl({ tenant, id }))

export const setAclDefault: DecideOne<"SetAclDefault"> = (image, { tenant, effect }) => {
  const known = image.tenantsById.get(tenant)
  if (known === undefined) return refuse(new UnknownTenant({ tenant }))
  return known.aclDefault === effect ? done() : done(defined({ _tag: "AclDefaultSet", tenant, effect }))
}

/** Looking through all bans with each new one would take the longer the more there are: few at once, or there is no room, or now and then. */
const looksForExpiredBans = ({ bansByKey: { size } }: Image, created: boolean, isFull: boolean): boolean =>
  size < limits.bansPerLook || (created && (size % limits.bansPerLook === 0 || isFull))

/** Where nobody knows for sure how late it is, none is: a ban that is over does no harm, and one that is dropped early does. */
const expiredBans = (image: Image, passedMs: number | undefined, keptKey: string) => {
  const expired: Array<Extract<MetadataEvent, { _tag: "BanDeleted" }>> = []
  if (passedMs === undefined) return expired
  for (const [key, { tenant, kind, value, untilMs }] of image.bansByKey) {
    if (expired.length >= limits.expiredBansPerCommandMax) break
    if (untilMs !== undefined && untilMs <= passedMs && key !== keptKey) expired.push({ _tag: "BanDeleted", tenant, kind, value })
  }
  return expired
}

const checkBan = ({ kind, value, reason, by, untilMs }: CommandOf<"PutBan">) =>
  (kind === "address" ? checkAddress("value", value) : checkText("value", value, 1, limits.filterBytesMax)) ??
  checkText("reason", reason, 0) ??
  checkText("by", by, 0) ??
  checkInt("untilMs", untilMs, 0)

export const putBan: DecideOne<"PutBan"> = (image, command, passedMs, configured) => {
  const wrong = checkBan(command)
  if (wrong !== undefined) return refuse(wrong)
  const { tenant } = command
  if (!image.tenantsById.has(tenant)) return refuse(new UnknownTenant({ tenant }))
  const key = banKey(command)
  const created = !image.bansByKey.has(key)
  const reached = (growth?: TableGrowth) =>
    created ? configuredShareReached(configured, "bansMax", { what: "bans", table: image.bansByKey, tenant, growth }) : undefined
  const expired = looksForExpiredBans(image, created, reached() !== undefined) ? expiredBans(image, passedMs, key) : []
  const ownExpired = expired.filter((ban) => ban.tenant === tenant).length
  const full = reached({ own: 1 - ownExpired, others: ownExpired - expired.length })
  if (full !== undefined) return refuse(full)
  return put(created, ...expired, { _tag: "BanPut", ...fieldsOf(command), createdAtMs: command.atMs })
}

export const deleteBan: DecideOne<"DeleteBan"> = (image, { tenant, kind, value }) =>
  image.bansByKey.has(banKey({ tenant, kind, value }))
    ? done({ _tag: "BanDeleted", tenant, kind, value })
    : refuse(new UnknownBan({ tenant, kind, value }))
