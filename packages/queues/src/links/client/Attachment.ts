/**
 * Whether a remote queue is attached to the session of its link, and the requests that wait until it is.
 *
 * A queue that a client needs is *wanted*, and the link attaches it at once. One that only its virtual host needs waits in the link's
 * *backlog* for its turn. A wanted queue that stays out of reach becomes *overdue*, and refuses all requests that are not patient.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import type { LinkSession } from "./LinkSession.js"
import { type LinkedQueue, patienceMs, type QueueLink } from "./QueueLink.js"

export interface WaitingRequest {
  send(session: LinkSession): void
  refuse(isDeleted: boolean): void
  /** A publish without a publisher waits as long as it takes, and slows its connection. */
  readonly isPatient?: boolean
}

export class Attachment {
  /** `closed` means that the queue still exists, but this user can no longer reach it. */
  end: "deleted" | "closed" | undefined
  /** Its shard group has answered that it could not open the queue. */
  hasFailedToOpen = false
  isOverdue = false
  isInBacklog = false
  /** It counts as in the backlog, but the link hears of it only when its virtual host is restored. */
  private awaitsRestore = false
  /** The session that it was last attached to, which may have ended. */
  private attachedTo: LinkSession | undefined
  private wantedSinceMs: number | undefined
  private waiting: Array<WaitingRequest> = []

  constructor(
    private readonly queue: LinkedQueue,
    private readonly link: QueueLink
  ) {}

  /** Defined while it is attached. The end of a session thus detaches all its queues at once. */
  get session(): LinkSession | undefined {
    return this.attachedTo === this.link.session ? this.attachedTo : undefined
  }

  get hasWaiting(): boolean {
    return this.waiting.length > 0
  }

  whenAttached(request: WaitingRequest): void {
    if (this.session !== undefined) request.send(this.session)
    else if (this.end !== undefined || this.link.isStopped || (this.isOverdue && request.isPatient !== true)) {
      this.link.ports.turns.add({ takeTurn: () => request.refuse(this.end === "deleted") })
    } else {
      this.waiting.push(request)
      this.want()
    }
  }

  want(): void {
    this.isInBacklog = this.awaitsRestore = false
    if (this.wantedSinceMs !== undefined) return
    this.wantedSinceMs = this.link.nowMs()
    this.link.want(this.queue)
  }

  /** `mayAwaitRestore`: if the link has very many queues, this one joins the backlog only when `restored` is called. */
  wantInBackground(mayAwaitRestore: boolean): void {
    if (this.wantedSinceMs !== undefined || this.isInBacklog) return
    if (mayAwaitRestore && this.link.queuesByHandle.size > thresholds.queuesAttachedInRestore)
      this.isInBacklog = this.awaitsRestore = true
    else this.joinBacklog()
  }

  restored(): void {
    if (this.awaitsRestore) this.joinBacklog()
  }

  /** The waiting requests stay until `sendWaiting` is called. */
  attached(session: LinkSession): void {
    this.attachedTo = session
    this.wantedSinceMs = undefined
    this.isOverdue = false
    this.link.satisfied(this.queue)
  }

  /** Requests that their callbacks make meanwhile are sent after all that waited. */
  sendWaiting(session: LinkSession): void {
    this.attachedTo = undefined
    this.wantedSinceMs = 0
    for (const one of this.waiting) one.send(session)
    this.waiting = []
    this.wantedSinceMs = undefined
    if (this.end === undefined) this.attachedTo = session
  }

  refuseWaiting(isDeleted: boolean): void {
    for (const one of this.waiting.splice(0)) one.refuse(isDeleted)
  }

  detached(): void {
    this.attachedTo = undefined
    this.hasFailedToOpen = false
  }

  close(end: "deleted" | "closed"): void {
    this.end = end
    this.awaitsRestore = false
    this.attachedTo = undefined
  }

  review(nowMs: number, waitMsMax = patienceMs): void {
    if (this.link.isStopped) this.refuseWaiting(false)
    if (nowMs - (this.wantedSinceMs ?? nowMs) < (this.hasFailedToOpen ? patienceMs : waitMsMax) || this.isOverdue) return
    this.isOverdue = true
    const refused = this.waiting.filter(({ isPatient }) => isPatient !== true)
    this.waiting = this.waiting.filter(({ isPatient }) => isPatient === true)
    for (const one of refused) one.refuse(false)
  }

  private joinBacklog(): void {
    this.awaitsRestore = false
    if (this.link.hasRoomFor(this.queue)) this.want()
    else this.isInBacklog = true
  }
}
