/**
 * What the subscribers of other nodes want of a tenant's topics, as those nodes have told.
 */
import { FilterTree } from "./FilterTree.js"
import { exclusivePrefix, groupPrefix, storedKind } from "./OwnRoutes.js"

export interface Interest {
  /** As in `OwnRoutes`, never 0. */
  readonly kinds: number
  /** End of every source of this node's log when the other told of it: what stands before is not for it. */
  readonly since: ReadonlyArray<number>
}

/** Of one node, all its filters that match a topic made one. */
export interface NodeInterest {
  readonly nodeId: number
  /** Since when it stores what matches; undefined where it does not. */
  readonly storedSince: ReadonlyArray<number> | undefined
  readonly since: ReadonlyArray<number>
}

/** A shared group with members on other nodes. */
export interface PeerGroup {
  /** As `groupKey`. */
  readonly key: string
  readonly interestByNode: ReadonlyMap<number, Interest>
}

/** The filter that a shared group is for; undefined where the text is none. */
export const filterOfGroup = (text: string): string | undefined =>
  text.startsWith(groupPrefix) ? text.slice(text.indexOf("/", groupPrefix.length) + 1) : undefined

const earliest = (one: ReadonlyArray<number> | undefined, other: ReadonlyArray<number>): ReadonlyArray<number> =>
  one === undefined || one === other ? other : one.map((offset, source) => Math.min(offset, other[source] ?? 0))

const none: ReadonlyMap<string, Interest> = new Map()

export class PeerTable {
  private readonly nodesByFilter = new FilterTree<Map<number, Interest>>()
  private readonly groupsByFilter = new FilterTree<Map<string, Map<number, Interest>>>()
  private readonly filtersByNode = new Map<number, Map<string, Interest>>()

  /** undefined: nobody there wants it any more. */
  set(nodeId: number, filter: string, interest: Interest | undefined): void {
    const shared = filterOfGroup(filter)
    if (shared !== undefined) this.setGroup(nodeId, shared, filter.slice(groupPrefix.length), interest)
    let nodes = this.nodesByFilter.get(filter)
    let filters = this.filtersByNode.get(nodeId)
    if (interest === undefined) {
      filters?.delete(filter)
      if (filters?.size === 0) this.filtersByNode.delete(nodeId)
      if (nodes?.delete(nodeId) === true && nodes.size === 0) this.nodesByFilter.delete(filter)
      return
    }
    if (nodes === undefined) {
      nodes = new Map()
      this.nodesByFilter.set(filter, nodes)
    }
    if (filters === undefined) {
      filters = new Map()
      this.filtersByNode.set(nodeId, filters)
    }
    nodes.set(nodeId, interest)
    filters.set(filter, interest)
  }

  private setGroup(nodeId: number, filter: string, key: string, interest: Interest | undefined): void {
    const groups = this.groupsByFilter.get(filter) ?? new Map<string, Map<number, Interest>>()
    const nodes = groups.get(key) ?? new Map<number, Interest>()
    if (interest === undefined) nodes.delete(nodeId)
    else nodes.set(nodeId, interest)
    if (nodes.size === 0) groups.delete(key)
    else groups.set(key, nodes)
    if (groups.size === 0) this.groupsByFilter.delete(filter)
    else this.groupsByFilter.set(filter, groups)
  }

  /** The shared groups that want the topic. */
  groups(topic: string): ReadonlyArray<PeerGroup> {
    if (this.filtersByNode.size === 0) return []
    const found: Array<PeerGroup> = []
    this.groupsByFilter.match(topic, (groups) => {
      for (const [key, interestByNode] of groups) found.push({ key, interestByNode })
    })
    return found
  }

  /** Whether a client of another node has the filter to itself. */
  isExclusive(filter: string): boolean {
    return this.nodesByFilter.get(exclusivePrefix + filter) !== undefined
  }

  get(nodeId: number, filter: string): Interest | undefined {
    return this.filtersByNode.get(nodeId)?.get(filter)
  }

  filtersOf(nodeId: number): ReadonlyMap<string, Interest> {
    return this.filtersByNode.get(nodeId) ?? none
  }

  /** undefined where no other node has a match. */
  match(topic: string): ReadonlyArray<NodeInterest> | undefined {
    if (this.filtersByNode.size === 0) return undefined
    const found = new Map<number, NodeInterest>()
    this.nodesByFilter.match(topic, (nodes) => {
      for (const [nodeId, { kinds, since }] of nodes) {
        const before = found.get(nodeId)
        const isStored = (kinds & storedKind) !== 0
        const storedSince = isStored ? earliest(before?.storedSince, since) : before?.storedSince
        found.set(nodeId, { nodeId, storedSince, since: earliest(before?.since, since) })
      }
    })
    return found.size === 0 ? undefined : [...found.values()]
  }
}
