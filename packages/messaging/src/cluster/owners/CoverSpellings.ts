/**
 * Finds the exact filters with a dot that a routing key may reach in other shard groups, although this group knows only their spellings.
 */
import { type CoveredTopics, spelledAs } from "../../routing/core/topicsOfKey.js"
import type { PeerTable, RouteSource } from "../core/PeerTable.js"
import type { FilterOwners } from "./FilterOwners.js"
import { shapeOf, spellingOf } from "./shapeOf.js"

export class CoverSpellings {
  constructor(
    private readonly tenant: string,
    private readonly tables: ReadonlyArray<PeerTable>,
    private readonly otherGroups: ReadonlyMap<number, unknown>,
    private readonly owners: Pick<FilterOwners, "linkFor">
  ) {}

  /** `plainTopic` is the key with a slash for each dot. Returns undefined if no group can have such a filter. */
  topicsOf(plainTopic: string): CoveredTopics | undefined {
    let found: Record<keyof CoveredTopics, Array<string>> | undefined
    for (const table of this.tables) {
      for (const spelling of table.spellingsOf(plainTopic)) {
        const topic = spelledAs(spelling, plainTopic.split("/"))
        const sources = table.sourcesOf(spelling).filter(({ groupId }) => this.otherGroups.has(groupId))
        const verdict = this.judge(topic, spelling, sources)
        if (verdict !== undefined) (found ??= { confirmed: [], guessed: [] })[verdict].push(topic)
      }
    }
    return found
  }

  /** Asks the topic's owner, unless it has answered. Returns undefined if none of the sources has the topic as a filter. */
  private judge(topic: string, spelling: string, sources: ReadonlyArray<RouteSource>): keyof CoveredTopics | undefined {
    const shape = shapeOf(topic)
    if (sources.length === 0 || shape === undefined || (spellingOf(topic, shape) ?? shape) !== spelling) return undefined
    const link = this.owners.linkFor(topic)
    const omits = link?.omits(this.tenant, shape, topic)
    if (omits === undefined) link?.watchTopic(this.tenant, shape, topic)
    else if (sources.every(omits)) return undefined
    return sources.some(({ groupId }) => link?.lists(this.tenant, shape, topic, groupId) === true) ? "confirmed" : "guessed"
  }
}
