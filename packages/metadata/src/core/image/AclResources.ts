/**
 * The topics, groups and transactional ids that have one of Kafka's ACLs, which are the rules with an `operation`. It is immutable.
 */
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { Table } from "./Table.js"

const topicName = /^[\w.-]{1,249}$/
const rootOf = (name: string): string | undefined => /^\$(?:groups|transactions)\//.exec(name)?.[0]

/** Counts all ACLs on topics. */
const topicsKey = "topics"

/** A wildcard is the prefix that all names of its kind have. */
const keyOf = ({ filter, names, operation, prefix }: AclRule): string | undefined => {
  if (operation === undefined || names !== undefined) return undefined
  const root = rootOf(filter)
  if (filter === (root === undefined ? "+" : `${root}#`)) return `prefix ${root ?? ""}`
  if (root === undefined && !topicName.test(filter)) return undefined
  return `${prefix === true ? "prefix" : "name"} ${filter}`
}

const counted = (counts: Table<number>, key: string, difference: number): Table<number> => {
  const count = (counts.get(key) ?? 0) + difference
  return count === 0 ? counts.delete(key) : counts.set(key, count)
}

export class AclResources {
  static readonly empty = new AclResources(Table.empty(), 0)

  private constructor(
    private readonly countsByKey: Table<number>,
    /** No prefix is longer. */
    private readonly prefixLengthMax: number
  ) {}

  get isEmpty(): boolean {
    return this.countsByKey.size === 0
  }

  get hasTopics(): boolean {
    return this.countsByKey.has(topicsKey)
  }

  /** `name` is that of a topic, `$groups/<id>` or `$transactions/<id>`. Any other name, such as `a/b`, is no resource of Kafka. */
  has(name: string): boolean {
    if (this.isEmpty) return false
    const root = rootOf(name)
    if (root === undefined && !topicName.test(name)) return false
    if (this.countsByKey.has(`name ${name}`)) return true
    for (let length = root?.length ?? 0; length <= Math.min(name.length, this.prefixLengthMax); length++)
      if (this.countsByKey.has(`prefix ${name.slice(0, length)}`)) return true
    return false
  }

  /** Whether an ACL names exactly the resources that this rule names. */
  hasThoseOf(rule: AclRule): boolean {
    const key = keyOf(rule)
    return key !== undefined && this.countsByKey.has(key)
  }

  /** After the rule has been added (1) or removed (-1). */
  changed(rule: AclRule, difference: 1 | -1): AclResources {
    const key = keyOf(rule)
    if (key === undefined) return this
    let counts = counted(this.countsByKey, key, difference)
    if (rootOf(rule.filter) === undefined) counts = counted(counts, topicsKey, difference)
    if (counts.size === 0) return AclResources.empty
    return new AclResources(counts, Math.max(this.prefixLengthMax, key.startsWith("prefix") ? rule.filter.length : 0))
  }
}
