/**
 * A `FilterTree` that also finds the filters with a dot that match a routing key, such as `spBv1.0/#` for `spBv1.0.mill`.
 */
import { topicOfKey } from "@effectmq/schemas/RoutingKey"
import { FilterTree } from "./FilterTree.js"

/** No routing key leads to a topic that begins with `$`. */
const isDotted = (filter: string): boolean => filter.includes(".") && !filter.startsWith("$")

const none: ReadonlyArray<string> = []

export class KeyFilterTree<V> extends FilterTree<V> {
  /** The filters with a dot, by their form with a slash for each dot. Absent while there are none. */
  private dotted: FilterTree<string | Set<string>> | undefined

  override set(filter: string, value: V): void {
    super.set(filter, value)
    if (!isDotted(filter)) return
    this.dotted ??= new FilterTree()
    const plain = topicOfKey(filter)
    const known = this.dotted.get(plain)
    if (known instanceof Set) known.add(filter)
    else if (known !== filter) this.dotted.set(plain, known === undefined ? filter : new Set([known, filter]))
  }

  override delete(filter: string): void {
    super.delete(filter)
    if (this.dotted === undefined || !isDotted(filter)) return
    const plain = topicOfKey(filter)
    const known = this.dotted.get(plain)
    if (known instanceof Set ? known.delete(filter) && known.size === 0 : known === filter) this.dotted.delete(plain)
    if (this.dotted.size === 0) this.dotted = undefined
  }

  /** `plainTopic` is the key with a slash for each dot. */
  dottedFiltersOf(plainTopic: string): ReadonlyArray<string> {
    if (this.dotted === undefined) return none
    const filters: Array<string> = []
    this.dotted.match(plainTopic, (found) => {
      for (const filter of found instanceof Set ? found : [found]) filters.push(filter)
    })
    return filters
  }
}

export type KeyFilters = Pick<KeyFilterTree<unknown>, "dottedFiltersOf" | "filtersOf">
