/**
 * queue.delete: its consumers are told (basic.cancel), its messages gone. What is not there is deleted already. Rights: configure.
 */
import { unmetCondition } from "../../hosts/ConditionalDeletions.js"
import type { Handler } from "../Handler.js"
import { queueNameOf } from "../names.js"
import { checkQueueDelete } from "../../connections/hostRights.js"

export const queueDelete: Handler<"queue.delete"> = (channel, { ifEmpty, ifUnused, nowait, queue: given }) => {
  const { connection, host } = channel
  const name = queueNameOf(channel, given)
  checkQueueDelete(channel, name)
  const answer = (messageCount: number) => nowait || channel.send("queue.delete-ok", { messageCount })
  if (host.topology.queue(name) === undefined) {
    answer(0)
    return
  }
  const hosted = host.queueNamed(name, connection)
  channel.whenCurrent(hosted.queue, "queue.delete", () => {
    if (ifEmpty || ifUnused) channel.checkAvailable(hosted.queue)
    const conditions = { ifEmpty, ifUnused }
    const refusal = unmetCondition(host.name, hosted, conditions)
    if (refusal !== undefined) throw refusal
    channel.wait(
      (done) => host.deleteQueue(hosted, (error, count = 0) => done(error, () => answer(count)), conditions),
      "queue.delete"
    )
  })
}
