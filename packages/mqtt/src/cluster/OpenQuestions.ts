/**
 * Questions to other nodes that are not answered yet. A node that hangs keeps its links open for long: nobody waits for it beyond a deadline,
 * or once it is fenced.
 */
import type { Time } from "@effectmq/messaging/Time"

type Done = (answer: unknown) => void

export class OpenQuestions {
  private readonly nodeByQuestion = new Map<Done, number>()

  constructor(private readonly time: Pick<Time, "after">) {}

  /** Returns what takes the answer. `done` is called once, with undefined where none came; `late` with one that comes after that. */
  add(nodeId: number, waitMsMax: number, done: Done, late?: Done): Done {
    const answered: Done = (answer) => {
      stop()
      if (this.nodeByQuestion.delete(answered)) done(answer)
      else if (answer !== undefined) late?.(answer)
    }
    const stop = this.time.after(waitMsMax, () => answered(undefined))
    this.nodeByQuestion.set(answered, nodeId)
    return answered
  }

  /** Gives up on all other nodes than these. */
  keepOnly(nodeIds: ReadonlySet<number>): void {
    for (const [answered, nodeId] of [...this.nodeByQuestion]) if (!nodeIds.has(nodeId)) answered(undefined)
  }
}
