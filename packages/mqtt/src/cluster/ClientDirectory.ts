/**
 * Which shard groups have a session for the client ids that this group owns. It is kept in memory only, and the groups fill it.
 *
 * Invariant: a group that has a session for an owned id is listed for it, or its list does not count as complete. A list stays complete
 * while its group fails over, because a group gets a persistent session only by a grant, which lists it.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { LargeSet } from "@effectmq/messaging/collections/LargeSet"
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { type DirectoryGrant, type DirectoryRequest, DirectoryRequests } from "@effectmq/schemas/rpc/ClientDirectory"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { Claim, Granted } from "./ClientIdKeeper.js"

export interface DirectoryParts {
  /** Names the groups that share the client ids now. */
  layout(): string
  /** The version of this node's metadata. */
  version(): number
  afterTick(task: () => void): void
  /** `mayHave` says which groups have to be asked. Without it, all are. */
  claim(from: number, claim: Claim, answer: (granted: Granted) => void, mayHave?: (groupId: number) => boolean): void
  settled(number: number): void
  isClaimed(key: string): boolean
}

interface SessionList {
  readonly keys: LargeSet<string>
  readonly layout: string
  isComplete: boolean
}

interface WaitingFrame {
  readonly requests: ReadonlyArray<DirectoryRequest>
  readonly arrivedAtMs: number
}

/** Once claims have waited this long, two of them are decided at once for each new one. That slows their sender, and limits the backlog. */
const waitMsMax = 1000

export class ClientDirectory {
  private readonly listsByGroup = new Map<number, SessionList>()
  private readonly linksByGroup = new Map<number, NodeLink>()

  constructor(private readonly parts: DirectoryParts) {}

  /** The group's list cannot be trusted. If the group has a link, it calls again and sends a new one. */
  private forget(groupId: number): void {
    this.listsByGroup.delete(groupId)
    this.linksByGroup.get(groupId)?.close("the list of client ids is needed again")
    this.linksByGroup.delete(groupId)
  }

  retain(isKept: (groupId: number) => boolean): void {
    for (const groupId of [...this.listsByGroup.keys()]) if (!isKept(groupId)) this.forget(groupId)
  }

  /** Whether the group has to be asked about the key. */
  mayHave(groupId: number, key: string): boolean {
    const list = this.listsByGroup.get(groupId)
    return list === undefined || !list.isComplete || list.layout !== this.parts.layout() || list.keys.has(key)
  }

  /** The group has answered a claim, and has no session for the key. */
  lacks(groupId: number, key: string): void {
    this.listsByGroup.get(groupId)?.keys.delete(key)
  }

  accept(link: NodeLink): NodeLinkHandler {
    const { linksByGroup, listsByGroup, parts } = this
    const from = link.peerNodeId
    const grants: Array<DirectoryGrant> = []
    const sendGrants = () => link.send(Buffer.from(JSON.stringify(grants.splice(0))))
    const claim = (request: number, key: string, isClean: boolean, version: number) => {
      const at = key.indexOf("\0")
      const answer = ({ home, isUncertain, number }: Granted) => {
        listsByGroup.get(home)?.keys.add(key)
        if (grants.push([request, number, home, isUncertain]) === 1) parts.afterTick(sendGrants)
      }
      // With older metadata than the caller's, this group may not know of an outage during which another one owned its ids.
      const isCurrent = version <= parts.version() && listsByGroup.get(from)?.layout === parts.layout()
      const mayHave = isCurrent ? (groupId: number) => this.mayHave(groupId, key) : undefined
      parts.claim(from, { tenant: key.slice(0, at), clientId: key.slice(at + 1), isClean }, answer, mayHave)
    }
    /** The first frame is being handled. If the link ends, the rest is dropped like frames that were still on their way. */
    const frames = new Fifo<WaitingFrame>()
    let job: Generator<void> | undefined
    /** Only claims yield, because the other requests are quick. */
    function* handleFrames(): Generator<void> {
      for (let frame = frames.peek(); frame !== undefined; frames.shift(), frame = frames.peek()) {
        for (const request of frame.requests) {
          if (request[0] === "claim") yield
          if (linksByGroup.get(from) !== link) return
          const list = listsByGroup.get(from)
          if (request[0] === "claim") claim(request[1], request[2], request[3], request[4])
          else if (request[0] === "settled") parts.settled(request[1])
          else if (request[0] === "has") list?.keys.add(request[1])
          // During a claim, the session that ends may be about to be replaced.
          else if (request[0] === "gone") parts.isClaimed(request[1]) || list?.keys.delete(request[1])
          else if (request[0] === "begin") listsByGroup.set(from, { keys: new LargeSet(), layout: request[1], isComplete: false })
          else if (list !== undefined) list.isComplete = true
        }
      }
    }
    linksByGroup.get(from)?.close("the other group has a newer link")
    linksByGroup.set(from, link)
    return {
      onFrame: (frame) => {
        if (linksByGroup.get(from) !== link) return
        const nowMs = performance.now()
        const requests = parseChecked(DirectoryRequests, frame)
        frames.push({ requests, arrivedAtMs: nowMs })
        if (job === undefined || frames.size === 1) {
          job = handleFrames()
          return runInSteps("mqtt.client-directory", job)
        }
        if (nowMs - (frames.peek()?.arrivedAtMs ?? nowMs) <= waitMsMax) return
        for (let left = 2 * requests.filter(([kind]) => kind === "claim").length; left > 0; left--) job.next()
      },
      onClose: () => {
        if (linksByGroup.get(from) === link) linksByGroup.delete(from)
      }
    }
  }
}
