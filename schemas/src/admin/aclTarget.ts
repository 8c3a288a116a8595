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

/** Every command for ACL rules says this on a broker whose authorizer does not use them. */
export const aclNotInForce = "this broker has an authorizer of its own, so ACL rules have no effect unless it applies them"
