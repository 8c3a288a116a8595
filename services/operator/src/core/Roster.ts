/**
 * The operator's only memory of a cluster: which nodes it has, and how far each is on its way in or out.
 *
 * It is a ConfigMap that is replaced under its resource version, so of two operators only one can take a step. A step is written here
 * before it is carried out, and is carried out again until its result is seen.
 */
import * as Schema from "effect/Schema"
import { apiGroup, type KubeObject } from "./Objects.js"
import { type ClusterSpec, hasVolume, type PoolName, poolNames, stores, votes } from "./Resources.js"

const Member = Schema.Struct({
  id: Schema.Int,
  pool: Schema.Literals(poolNames),
  zone: Schema.optional(Schema.String),
  /** One of the voters that created the cluster; later ones join it. */
  isFounder: Schema.Boolean,
  phase: Schema.Literals(["joining", "member", "draining", "removing"]),
  /** Set if the node begins with the data of a backup: the ids of all nodes that do. */
  restoredWith: Schema.optional(Schema.Array(Schema.Int))
})
export type Member = typeof Member.Type

const Roster = Schema.Struct({
  members: Schema.Array(Member),
  /** By pool: the newest size that was not refused. */
  sizes: Schema.Record(Schema.String, Schema.Int),
  /** The number of replicas that the cluster was last given. */
  copies: Schema.Int,
  needsBalance: Schema.Boolean
})
export type Roster = typeof Roster.Type

export const decodeRoster = Schema.decodeUnknownOption(Schema.fromJsonString(Roster))

export const labelNames = {
  cluster: `${apiGroup}/cluster`,
  pool: `${apiGroup}/pool`,
  node: `${apiGroup}/node`,
  zone: `${apiGroup}/zone`,
  serves: `${apiGroup}/serves-clients`
} as const

export const isStaying = ({ phase }: Member): boolean => phase === "joining" || phase === "member"

export const stayingIn = (roster: Roster, pool: PoolName): ReadonlyArray<Member> =>
  roster.members.filter((member) => member.pool === pool && isStaying(member))

export const withPhase = (roster: Roster, { id }: Member, phase: Member["phase"]): Roster => ({
  ...roster,
  members: roster.members.map((member) => (member.id === id ? { ...member, phase } : member))
})

export const copiesFor = ({ replicationFactor }: ClusterSpec, sizes: Roster["sizes"]): number =>
  Math.min(replicationFactor, Math.max(...poolNames.filter(stores).map((pool) => sizes[pool] ?? 0)))

const emptiestZone = (roster: Roster, spec: ClusterSpec, pool: PoolName): Pick<Member, "zone"> => {
  const countIn = (zone: string) => stayingIn(roster, pool).filter((member) => member.zone === zone).length
  const [zone] = (spec.zones ?? []).toSorted((one, other) => countIn(one) - countIn(other))
  return zone === undefined ? {} : { zone }
}

/** A node that has never been placed on a machine follows the spec, if its zone is no longer there. */
export const rezoned = (roster: Roster, spec: ClusterSpec, unplacedIds: ReadonlyArray<number>): Roster => {
  const members = [...roster.members]
  for (const [at, { zone, ...member }] of roster.members.entries()) {
    if (!unplacedIds.includes(member.id) || (zone !== undefined && spec.zones?.includes(zone) === true)) continue
    members[at] = { ...member, ...emptiestZone({ ...roster, members }, spec, member.pool) }
  }
  return { ...roster, members }
}

/** Fills the pools up: each new node gets the lowest free number and the zone with the fewest of its pool. */
export const grown = (roster: Roster, spec: ClusterSpec, idsInUse: ReadonlyArray<number>): Roster => {
  const members = [...roster.members]
  const taken = new Set([...idsInUse, ...members.map(({ id }) => id)])
  let id = 1
  for (const pool of poolNames) {
    while (stayingIn({ ...roster, members }, pool).length < (roster.sizes[pool] ?? 0)) {
      while (taken.has(id)) id++
      const isFounder = roster.members.length === 0 && votes(pool)
      members.push({ id: id++, pool, isFounder, phase: "joining", ...emptiestZone({ ...roster, members }, spec, pool) })
    }
  }
  return members.length === roster.members.length ? roster : { ...roster, members }
}

export const firstRoster = (spec: ClusterSpec): Roster => {
  const sizes = Object.fromEntries(poolNames.map((pool) => [pool, spec[pool]?.replicas ?? 0]))
  const roster = grown({ members: [], sizes, copies: copiesFor(spec, sizes), needsBalance: true }, spec, [])
  if (spec.restore === undefined) return roster
  // The backup's metadata name nodes by their ids, so the nodes with volumes take those. They come first in the roster.
  const restoredWith = spec.restore.nodeIds ?? roster.members.filter(({ pool }) => hasVolume(pool)).map(({ id }) => id)
  const members = roster.members.map((member, at) => {
    const id = restoredWith[at]
    return id === undefined
      ? { ...member, id: Math.max(...restoredWith) + 1 + at - restoredWith.length }
      : { ...member, id, restoredWith }
  })
  return { ...roster, members }
}

/** Where the ConfigMap is lost but volumes or StatefulSets are not, their labels name the nodes. */
export const recoveredRoster = (spec: ClusterSpec, objects: ReadonlyArray<KubeObject>): Roster => {
  const byId = new Map<number, Member>()
  for (const { labels = {} } of objects.map(({ metadata }) => metadata)) {
    const [id, pool, zone] = [Number(labels[labelNames.node]), labels[labelNames.pool] as PoolName, labels[labelNames.zone]]
    byId.set(id, { id, pool, isFounder: false, phase: "member", ...(zone === undefined ? {} : { zone }) })
  }
  const members = [...byId.values()].sort((one, other) => one.id - other.id)
  const sizes = Object.fromEntries(poolNames.map((pool) => [pool, members.filter((member) => member.pool === pool).length]))
  return { members, sizes, copies: copiesFor(spec, sizes), needsBalance: false }
}
