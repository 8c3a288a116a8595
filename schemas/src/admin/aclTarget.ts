/** What an ACL rule is for, as lists and logs show it. */
import type { AclRule } from "../metadata/AclRule.js"

export const aclTarget = ({
  filter,
  keys,
  names,
  operation,
  prefix
}: Pick<AclRule, "filter" | "keys" | "names" | "operation" | "prefix">): string => {
  if (names === undefined)
    return `${prefix === true ? "prefix " : ""}${filter}${operation === undefined ? "" : ` (Kafka: ${operation})`}`
  return keys === undefined ? `names ${names}` : `names ${names} keys ${keys}`
}
