/** What an ACL rule is for, as lists and logs show it. */
import type { AclRule } from "../metadata/AclRule.js"

export const aclTarget = ({ filter, keys, names }: Pick<AclRule, "filter" | "keys" | "names">): string => {
  if (names === undefined) return filter
  return keys === undefined ? `names ${names}` : `names ${names} keys ${keys}`
}
