/**
 * The damaged replica's side of `repair/1`: one stream to one other replica.
 */
import type { NodeLinkAcceptor } from "@effectmq/network/nodes/NodeTransport"
import { entryOperations } from "@effectmq/schemas/journal/JournalEntry"
import { RepairAnswer, type RepairRequest } from "@effectmq/schemas/journal/RepairMessage"
import { MessageLink } from "../MessageLink.js"
import type { RepairPiece } from "./readForRepair.js"

const answerMsMax = 30_000

export class RepairLink {
  private link: MessageLink<RepairRequest, RepairAnswer> | undefined
  private entry: Buffer | undefined
  private answered: (answer: RepairAnswer) => void = () => {}

  readonly accept: NodeLinkAcceptor = (nodeLink) =>
    (this.link = new MessageLink(
      nodeLink,
      RepairAnswer,
      (message) => {
        if (Buffer.isBuffer(message)) this.entry = message
        else this.answered(message)
      },
      (problem = "the link has ended") => this.answered({ problem })
    ))

  async read(request: RepairRequest): Promise<RepairPiece> {
    const { link } = this
    if (link === undefined || link.isClosed) throw new Error("the link has ended")
    const timer = setTimeout(() => link.close("the replica did not answer"), answerMsMax)
    this.entry = undefined
    const answer = await new Promise<RepairAnswer>((resolve) => {
      this.answered = resolve
      link.send(request)
    })
    clearTimeout(timer)
    if ("problem" in answer) throw new Error(answer.problem)
    if (this.entry === undefined) throw new Error("its answer has no batches")
    return { ...answer, batches: entryOperations(this.entry).map(({ payload }) => payload) }
  }

  close(): void {
    this.link?.close("the repair is over")
  }
}
