/**
 * Tells Kafka's ACLs, which are the rules with an `operation`, from the other rules of a client.
 */
import { deniesAllTopics, judgePublish, judgeSubscribe, type SubjectRule } from "./AclRules.js"

/** See `Permissions.grantsByAction`. */
export const grantsByAction = (
  rules: ReadonlyArray<SubjectRule>,
  action: "publish" | "subscribe",
  topic: string | undefined,
  allowedByDefault: boolean
): boolean => {
  const others = rules.filter(({ rule }) => rule.operation === undefined && rule.names === undefined)
  if (topic === undefined) {
    const isDecisive = ({ rule }: SubjectRule) =>
      (rule.action === action || rule.action === "all") &&
      (rule.effect === "allow" || (deniesAllTopics(rule) && rule.retain === undefined))
    const first = others.find(isDecisive)
    return first === undefined ? allowedByDefault : first.rule.effect === "allow"
  }
  return (
    action === "publish" ? judgePublish(others, topic, false, allowedByDefault) : judgeSubscribe(others, topic, allowedByDefault)
  ).allowed
}

/** Whether an ACL grants Write on topics and no denial covers all of them. A wildcard or a prefix is judged as if it were a name. */
export const aclGrantsSomeWrite = (rules: ReadonlyArray<SubjectRule>): boolean =>
  rules.some(
    ({ rule: { effect, filter, operation } }) =>
      effect === "allow" &&
      (operation === "write" || operation === "all") &&
      !filter.startsWith("$") &&
      judgePublish(rules, filter, false, false).allowed
  )
