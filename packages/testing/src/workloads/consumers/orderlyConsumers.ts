/**
 * Orderly consumers of RocketMQ's remoting protocol, which lock a message queue, work, stall and leave on any node.
 *
 * Only one of them holds the lock, the group's offset is the last one that was committed, and every acknowledged message is consumed.
 */
import { type ClientSocket, Disconnected } from "../../network/ClientSocket.js"
import type { Run, Workload } from "../../cluster/Run.js"
import { type Stay, visit } from "../Stay.js"
import { int32, sized } from "../../clients/wire.js"

const requests = { pull: 11, queryOffset: 14, commit: 15, heartbeat: 34, lock: 41, unlock: 42, route: 105, send: 310 }
const answers = { success: 0, busy: 14, noTopic: 17, nothingNew: 19, noOffset: 22 }
const [consumerGroup, topic] = ["orderly", "ordered"]
const place = { consumerGroup, topic, queueId: 0 }
const attemptsMax = 50

interface Answer {
  readonly code: number
  readonly extFields: Readonly<Record<string, string>>
  readonly body: Buffer
}

class RemotingConnection {
  private readonly socket: ClientSocket

  constructor(
    private readonly run: Run,
    { client }: Stay
  ) {
    this.socket = client.connect(9876, (bytes) => (bytes.length < 4 ? undefined : 4 + bytes.readUInt32BE()))
    this.socket.patienceMs = 35_000
  }

  /** Repeats a request while the broker answers that it is busy, as clients do. */
  async call(code: number, fields: object, content?: object | string, alsoAccepted?: number): Promise<Answer> {
    const extFields = Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, String(value)]))
    const header = Buffer.from(JSON.stringify({ code, opaque: 1, flag: 0, language: "JAVA", version: 453, extFields }))
    const body = Buffer.from(typeof content === "object" ? JSON.stringify(content) : (content ?? ""))
    for (let attempt = 1; ; attempt++) {
      this.socket.write(sized(int32, sized(int32, header), body))
      const answer = await this.answer()
      if (answer.code === answers.success || answer.code === alsoAccepted) return answer
      if (attempt === attemptsMax || (answer.code !== answers.busy && answer.code !== answers.noTopic))
        throw new Disconnected(`request ${code} is answered with ${answer.code}: ${answer.remark}`)
      await this.run.world.sleep(200)
    }
  }

  private async answer(): Promise<Answer & { readonly remark?: string }> {
    for (;;) {
      const frame = await this.socket.next()
      const headerEnd = 8 + frame.readUInt32BE(4)
      const header = JSON.parse(frame.toString("utf8", 8, headerEnd))
      if ((header.flag & 1) === 1) return { ...header, body: frame.subarray(headerEnd) }
    }
  }
}

export const orderlyConsumers = (run: Run): Workload => {
  const { random, world } = run
  let [sentEnd, committed, attempted] = [0, 0, 0]
  /** A lock lasts a minute unless it is released, whatever happens to the connection. */
  let holder: { readonly clientId: string; readonly sinceMs: number } | undefined

  const work = async ({ client }: Stay, connection: RemotingConnection) => {
    const { extFields } = await connection.call(requests.queryOffset, place, undefined, answers.noOffset)
    const queueOffset = Number(extFields?.["offset"] ?? 0)
    if (queueOffset < committed || queueOffset > attempted)
      run.violation(`the group's offset is ${queueOffset} after a commit of ${committed}`)
    const wanted = { ...place, queueOffset, maxMsgNums: 32, sysFlag: 4, subscription: "*" }
    const pulled = await connection.call(requests.pull, wanted, undefined, answers.nothingNew)
    const commitOffset = Number(pulled.extFields["nextBeginOffset"])
    await world.sleep(run.isWriting ? random.pick([200, 800, 2500]) : 1)
    attempted = Math.max(attempted, commitOffset)
    await connection.call(requests.commit, { ...place, commitOffset })
    committed = commitOffset
    client.succeeded("commits of orderly consumers")
  }

  for (const clientId of ["orderly0", "orderly1"]) {
    visit(run, clientId, async (stay) => {
      const connection = new RemotingConnection(run, stay)
      await connection.call(requests.route, { topic })
      await connection.call(
        requests.heartbeat,
        {},
        { clientID: clientId, consumerDataSet: [{ groupName: consumerGroup, subscriptionDataSet: [] }] }
      )
      const lock = { consumerGroup, clientId, mqSet: [{ topic, brokerName: "effectmq", queueId: 0 }] }
      const askedMs = world.nowMs
      const isLocked = (await connection.call(requests.lock, {}, lock)).body.includes(topic)
      stay.client.succeeded("lock requests")
      if (!isLocked) return world.sleep(1000)
      if (holder !== undefined && holder.clientId !== clientId && world.nowMs - holder.sinceMs < 55_000)
        run.violation(`${clientId} got the lock of ${holder.clientId}`)
      holder = { clientId, sinceMs: askedMs }
      await work(stay, connection)
      holder = undefined
      await connection.call(requests.unlock, {}, lock)
    })
  }

  visit(run, "orderly-producer", async (stay) => {
    const connection = new RemotingConnection(run, stay)
    await connection.call(requests.route, { topic })
    for (; ; await run.pause([100, 1500])) {
      if (!run.isWriting) continue
      const { extFields } = await connection.call(
        requests.send,
        { a: "producers", b: topic, e: 0, f: 0, g: Date.now(), h: 0, i: "" },
        "job"
      )
      sentEnd = Number(extFields["queueOffset"]) + 1
      stay.client.succeeded("RocketMQ sends")
    }
  })

  return {
    missing: () => (committed < sentEnd ? [`the orderly consumers are at ${committed} of ${sentEnd}`] : []),
    judge: () => {}
  }
}
