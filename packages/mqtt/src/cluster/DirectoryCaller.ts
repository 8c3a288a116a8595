/**
 * This group's links to the owners of client ids: it claims ids on them, and keeps each owner's list of its sessions up to date.
 *
 * Invariant: the messages to one owner arrive in order. A claim leaves in its tick; the others wait briefly to share a frame with one.
 */
import type { Slices } from "@effectmq/messaging/scheduling/Slices"
import { makeSlicesOf } from "@effectmq/messaging/scheduling/makeSlices"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { DirectoryGrants, type DirectoryRequest } from "@effectmq/schemas/rpc/ClientDirectory"
import type { Granted } from "./ClientIdKeeper.js"

export interface CallerParts {
  readonly time: Time
  layout(): string
  version(): number
  ownerOf(key: string): number
  /** The keys of all sessions of this group. */
  keys(): Iterator<string>
}

interface Owner {
  readonly link: NodeLink
  readonly requests: Array<DirectoryRequest>
  readonly answersByNumber: Map<number, (granted: Granted | undefined) => void>
}

const lingerMs = 20
const requestsPerFrameMax = 2000

export class DirectoryCaller {
  private readonly ownersById = new Map<number, Owner>()
  /** Owners that need the whole list, and do not get it from the scan that is under way. */
  private unlisted = new Set<Owner>()
  private scan: { readonly keys: Iterator<string>; readonly owners: Set<Owner> } | undefined
  private readonly slices: Slices
  private lastNumber = 0
  private isLingering = false
  private readonly urgent = new Set<Owner>()

  constructor(private readonly parts: CallerParts) {
    this.slices = makeSlicesOf("mqtt.directory-caller", parts.time)
  }

  connected(groupId: number, link: NodeLink): NodeLinkHandler {
    const owner: Owner = { link, requests: [], answersByNumber: new Map() }
    this.ownersById.set(groupId, owner)
    this.begin(owner)
    return {
      onFrame: (frame) => {
        for (const [request, number, home, isUncertain] of parseChecked(DirectoryGrants, frame)) {
          const answer = owner.answersByNumber.get(request)
          owner.answersByNumber.delete(request)
          answer?.({ number, home, isUncertain })
        }
      },
      onClose: () => {
        if (this.ownersById.get(groupId) === owner) this.ownersById.delete(groupId)
        // A group that is still starting closes each new link, and none of these links needs a scan of all sessions.
        this.unlisted.delete(owner)
        if (this.scan?.owners.delete(owner) === true && this.scan.owners.size === 0) this.scan = undefined
        for (const answer of owner.answersByNumber.values()) answer(undefined)
        owner.answersByNumber.clear()
      }
    }
  }

  /** The ids have other owners now. */
  layoutChanged(): void {
    this.scan = undefined
    for (const owner of this.ownersById.values()) this.begin(owner)
  }

  /** Returns how to settle the claim. `answer` gets undefined if there is no link, or if it ends. */
  claim(
    groupId: number,
    key: string,
    isClean: boolean,
    answer: (granted: Granted | undefined) => void
  ): (number: number) => void {
    const owner = this.ownersById.get(groupId)
    if (owner === undefined) {
      answer(undefined)
      return () => {}
    }
    owner.answersByNumber.set(++this.lastNumber, answer)
    owner.requests.push(["claim", this.lastNumber, key, isClean, this.parts.version()])
    if (this.urgent.size === 0) this.parts.time.afterTick(this.sendUrgent)
    this.urgent.add(owner)
    return (number) => this.add(owner, ["settled", number])
  }

  sessionChanged(key: string, exists: boolean): void {
    const owner = this.ownersById.get(this.parts.ownerOf(key))
    if (owner !== undefined) this.add(owner, [exists ? "has" : "gone", key])
  }

  /** One step of naming all sessions to the owners that need them. */
  step(): boolean {
    if (this.scan === undefined && this.unlisted.size > 0) {
      this.scan = { keys: this.parts.keys(), owners: this.unlisted }
      this.unlisted = new Set()
    }
    if (this.scan === undefined) return false
    const { keys, owners } = this.scan
    const { done, value: key } = keys.next()
    if (done === true) {
      for (const owner of owners) this.add(owner, ["complete"])
      this.scan = undefined
      return true
    }
    const owner = this.ownersById.get(this.parts.ownerOf(key))
    if (owner !== undefined && owners.has(owner)) this.add(owner, ["has", key])
    return true
  }

  private begin(owner: Owner): void {
    this.unlisted.add(owner)
    this.add(owner, ["begin", this.parts.layout()])
  }

  private add(owner: Owner, request: DirectoryRequest): void {
    if (owner.requests.push(request) >= requestsPerFrameMax) send(owner)
    if (this.isLingering) return
    this.isLingering = true
    this.parts.time.after(lingerMs, () => {
      // Links that open at about the same time share one scan.
      if (this.unlisted.size > 0) this.slices.run(this)
      this.isLingering = false
      for (const one of this.ownersById.values()) send(one)
    })
  }

  private readonly sendUrgent = (): void => {
    for (const owner of this.urgent) send(owner)
    this.urgent.clear()
  }
}

const send = ({ link, requests }: Owner): void => {
  if (requests.length > 0) link.send(Buffer.from(JSON.stringify(requests.splice(0))))
}
