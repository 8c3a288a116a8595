/**
 * Gives some consecutive messages to every member of a crowd, in steps. Each member gets all of them at once, so that they share one write
 * to its socket.
 */
import { isLogged, isWithheld } from "../subscribers/Match.js"
import type { SlicedWork, Slices } from "../scheduling/Slices.js"
import type { Message } from "../messages/Message.js"
import type { LogEntry, Match } from "../subscribers/Subscriber.js"
import type { Crowd } from "../routing/core/Crowd.js"

/** A step ends with the first connected member, so this is also the number of sockets that are written in one turn. */
export const crowdStepsPerTurn = 500
/** The work of one step for offline members. A message is one unit, and reaching a member is `memberUnits`. */
const stepUnits = 64
const memberUnits = 7
const messagesMax = 16
const bytesMax = 64 * 1024

export class CrowdPass<Item extends { readonly message: Message }> implements SlicedWork {
  readonly items: Array<Item> = []
  /** By item, the `epochMax` of its crowd. */
  private readonly epochsMax: Array<number | undefined> = []
  private sizeBytes = 0
  private readonly crowd: Crowd
  private readonly matches: Iterator<Match>

  constructor(
    crowd: Crowd,
    private readonly deliver: (item: Item, match: Match) => void
  ) {
    this.crowd = crowd.resolve()
    this.matches = this.crowd.matches()
  }

  /** Returns false if the item is for other receivers, or if the pass is full. It must not be called after the first step. */
  add(item: Item, crowd: Crowd | undefined): boolean {
    if (this.items.length >= messagesMax || this.sizeBytes >= bytesMax) return false
    // The first item is the one that the pass was made for. A late crowd may resolve to another object each time.
    if (this.items.length > 0 && crowd?.resolve() !== this.crowd) return false
    this.items.push(item)
    this.epochsMax.push(crowd?.epochMax)
    this.sizeBytes += item.message.sizeBytes
    return true
  }

  step(): boolean {
    for (let units = 0; units < stepUnits; units += memberUnits + this.items.length) {
      const next = this.matches.next()
      if (next.done === true) return false
      const match = next.value
      const { epoch } = match
      for (let at = 0; at < this.items.length; at++) {
        const item = this.items[at]
        const isNewer = epoch !== undefined && epoch > (this.epochsMax[at] ?? epoch)
        if (!isNewer && !isWithheld(match, item.message)) this.deliver(item, match)
      }
      if (match.subscriber.online) break
    }
    return true
  }

  /** `done` may be called before this returns. */
  run(slices: Slices, done: () => void): void {
    const step = (): boolean => {
      if (this.step()) return true
      done()
      return false
    }
    slices.run({ step })
  }
}

/** Delivers an entry that is read from the log, unless the match is live or is newer than the entry. */
export const deliverIfDue = (entry: LogEntry, match: Match): void => {
  if (isLogged(match) && entry.offset >= (match.since[entry.source] ?? 0)) match.subscriber.deliverLogged(entry, match)
}
