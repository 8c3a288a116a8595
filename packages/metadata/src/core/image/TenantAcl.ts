/**
 * The ACL rules of one tenant, immutable and indexed. Neither a change nor finding the rules of a client reads the rules of other clients.
 */
import { type AclRule, anonymousUser } from "@effectmq/schemas/metadata/AclRule"
import { canonicalName, commonNameIn } from "@effectmq/schemas/metadata/DistinguishedName"
import { AclResources } from "./AclResources.js"
import { compareRules, RuleList } from "./RuleList.js"
import { Table } from "./Table.js"

export interface RuleSubject {
  readonly user: string | undefined
  readonly clientId: string
  readonly roles?: ReadonlyArray<string> | undefined
  /** The canonical distinguished name of the client's certificate. */
  readonly certificate?: string | undefined
}

const subjectKeyOf = ({ clientId, role, user }: AclRule["who"]): string =>
  user !== undefined
    ? `user/${user}`
    : clientId !== undefined
      ? `client/${clientId}`
      : role !== undefined
        ? `role/${role}`
        : "all"

/** A rule that names a certificate is also found by that name, and by the user that the certificate usually logs in as. */
const certificateKeysOf = (user = ""): ReadonlyArray<string> => {
  const name = canonicalName(user)
  return name === undefined ? [] : [`certificate/${name}`, `common-name/${commonNameIn(name) ?? ""}`]
}

/** The lists that hold a rule. Exactly one of them is that of a subject. */
const keysOf = ({ effect, validity, who }: AclRule): ReadonlyArray<string> => [
  subjectKeyOf(who),
  ...certificateKeysOf(who.user),
  ...(effect === "deny" ? ["deny"] : []),
  ...(validity === undefined ? [] : ["timed"])
]

const none: ReadonlyArray<AclRule> = []

export class TenantAcl {
  static readonly empty = new TenantAcl(Table.empty(), RuleList.empty, Table.empty(), AclResources.empty)

  private constructor(
    private readonly rulesById: Table<AclRule>,
    /** In the order in which they are tried. */
    readonly rules: RuleList,
    private readonly listsByKey: Table<RuleList>,
    /** The resources that Kafka's ACLs name. */
    readonly resources: AclResources
  ) {}

  get size(): number {
    return this.rulesById.size
  }

  /** The rules that have a validity. The array stays the same until one of them changes. */
  get timed(): ReadonlyArray<AclRule> {
    return this.listed("timed")
  }

  /** The rules that deny. */
  get denials(): ReadonlyArray<AclRule> {
    return this.listed("deny")
  }

  get(id: string): AclRule | undefined {
    return this.rulesById.get(id)
  }

  /** The rules that name this user, in order. */
  ofUser(user: string): ReadonlyArray<AclRule> {
    return this.listed(`user/${user}`)
  }

  /** In order, the rules that may concern the subject: those for its user, its client id, one of its roles, or everybody. */
  candidatesFor(subject: RuleSubject, withAllDenials = false): ReadonlyArray<AclRule> {
    const { certificate, clientId, roles = [], user = anonymousUser } = subject
    const keys = ["all", `client/${clientId}`, ...roles.map((role) => `role/${role}`)]
    keys.push(`user/${user}`, certificate === undefined ? `common-name/${user}` : `certificate/${certificate}`)
    if (withAllDenials) keys.push("deny")
    const lists = keys.map((key) => this.listed(key)).filter(({ length }) => length > 0)
    return lists.length < 2 ? (lists[0] ?? none) : [...new Set(lists.flat())].sort(compareRules)
  }

  /** The rules that the other does not have, or has in another version. */
  notIn(other: TenantAcl): ReadonlyArray<AclRule> {
    const others = new Set(other.rules.unsharedWith(this.rules))
    return this.rules.unsharedWith(other.rules).filter((rule) => !others.has(rule))
  }

  /** Replaces the rule of the same id. */
  put(rule: AclRule): TenantAcl {
    const rest = this.delete(rule.id)
    let lists = rest.listsByKey
    for (const key of keysOf(rule)) lists = lists.set(key, (lists.get(key) ?? RuleList.empty).with(rule))
    return new TenantAcl(rest.rulesById.set(rule.id, rule), rest.rules.with(rule), lists, rest.resources.changed(rule, 1))
  }

  delete(id: string): TenantAcl {
    const rule = this.get(id)
    if (rule === undefined) return this
    let lists = this.listsByKey
    for (const key of keysOf(rule)) {
      const list = (lists.get(key) as RuleList).without(rule)
      lists = list.first === undefined ? lists.delete(key) : lists.set(key, list)
    }
    return new TenantAcl(this.rulesById.delete(id), this.rules.without(rule), lists, this.resources.changed(rule, -1))
  }

  private listed(key: string): ReadonlyArray<AclRule> {
    return this.listsByKey.get(key)?.toArray() ?? none
  }
}
