/**
 * Tells equal ACL rules from different ones, so that a repeated request does not add a copy.
 */
import { digestOf } from "../digestOf.js"
import type { PutAclBody } from "./Acl.js"
import { canonicalText } from "./Comparison.js"

type Rule = PutAclBody & { readonly tenant?: string; readonly id?: string | undefined }

/** The fields that decide requests. */
export const aclRuleContent = ({ id: _id, position: _position, tenant: _tenant, ...content }: Rule) => ({
  ...content,
  prefix: content.prefix || undefined
})

export const aclRuleText = (rule: Rule): string => canonicalText(aclRuleContent(rule))

/** The id follows from the content, so simultaneous requests for the same rule write the same rule. */
export const generatedAclRuleId = (rule: Rule, isTaken: (id: string) => boolean): string => {
  for (let attempt = 0; ; attempt++) {
    const id = digestOf("sha256", `${attempt} ${rule.position} ${aclRuleText(rule)}`, "hex").slice(0, 16)
    if (!isTaken(id)) return id
  }
}

export const isGeneratedAclRuleId = (id: string): boolean => /^[0-9a-f]{16}$/.test(id)
