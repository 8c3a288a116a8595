/**
 * Questions to other groups that are not answered yet. A group that hangs keeps its links open, so a question ends at its deadline
 * or when the group is fenced.
 */
import type { Time } from "@effectmq/runtime/clock/Time"

type Done = (answer: unknown) => void

export class OpenQuestions {
  private readonly groupByQuestion = new Map<Done, number>()

  constructor(private readonly time: Pick<Time, "after">) {}

  /** Returns what takes the answer. `done` is called once, with undefined where none came; `late` with one that comes after that. */
  add(groupId: number, waitMsMax: number, done: Done, late?: Done): Done {
    const answered: Done = (answer) => {
      stop()
      if (this.groupByQuestion.delete(answered)) done(answer)
      else if (answer !== undefined) late?.(answer)
    }
    const stop = this.time.after(waitMsMax, () => answered(undefined))
    this.groupByQuestion.set(answered, groupId)
    return answered
  }

  /** Gives up on all other groups than these. */
  keepOnly(groupIds: ReadonlySet<number>): void {
    for (const [answered, groupId] of [...this.groupByQuestion]) if (!groupIds.has(groupId)) answered(undefined)
  }
}
