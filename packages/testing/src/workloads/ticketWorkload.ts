/**
 * Looks for a former owner that still delivers from its outdated copy of a queue. A worker lets a message wait in a queue, consumes it and commits
 * the acknowledgement, and then asks every broker for a message. The ordinary consumers rarely return to a former owner soon enough.
 */
import type { Fault } from "../Scenario.js"
import { AmqpConnection } from "../clients/AmqpConnection.js"
import { Disconnected } from "../network/ClientSocket.js"
import { type Client, impatient, type Run } from "../cluster/Run.js"

const waitMs = 1_500
const listenMs = 300

const isLongCut = ({ durationMs, kind }: Fault): boolean => kind === "isolate" && durationMs >= 7_000

const atNode = (client: Client, nodeId: number): Client => ({
  ...client,
  connect: (port, frameSize) => client.connect(port, frameSize, nodeId)
})

/** An acknowledgement at the node that is cut off would remove the message from the outdated copy, so the worker prefers another node. */
const settlingNodeOf = ({ nodes, random, scenario }: Run): number => {
  const cutOff = nodes[(scenario.faults.find(isLongCut)?.node ?? 0) % nodes.length]
  const brokers = nodes.filter(({ roles }) => roles.includes("broker"))
  return random.pick(brokers.length > 1 ? brokers.filter((node) => node !== cutOff) : brokers).nodeId
}

const worker = (run: Run, queue: string): void => {
  const settled = new Set<string>()
  let count = 0

  /** Settles what the node delivers, unless it only looks. Returns whether it has settled a message. */
  const consume = async (client: Client, isLooking: boolean): Promise<boolean> => {
    const connection = await AmqpConnection.open(client)
    await connection.consume(queue, true)
    const delivery = await connection.poll(listenMs)
    if (delivery?.is !== "delivery") return false
    if (settled.has(delivery.body)) run.violation(`queue ${queue} delivers ${delivery.body}, whose acknowledgement was committed`)
    if (isLooking) return false
    connection.acknowledge(delivery.tag)
    connection.commit()
    for (;;) {
      const event = await connection.poll(listenMs)
      if (event === undefined) throw new Disconnected("no answer")
      if (event.is === "committed") return settled.add(delivery.body).size > 0
    }
  }

  let isWaiting = false
  run.client(`worker of ${queue}`, async (patient) => {
    if (!run.isWriting) return
    const client = impatient(patient, 1_000)
    if (!isWaiting) {
      const connection = await AmqpConnection.open(client)
      await connection.declare(queue, "quorum")
      await connection.selectConfirms()
      connection.publish(queue, `ticket ${++count}`)
      isWaiting = (await connection.confirmed()).isAck
      return run.world.sleep(waitMs)
    }
    const hasSettled = await consume(atNode(client, settlingNodeOf(run)), false)
    isWaiting = false
    if (!hasSettled) return
    patient.succeeded("amqp tickets")
    const looks = run.nodes.flatMap(({ nodeId, roles }) =>
      roles.includes("broker") ? [consume(atNode(client, nodeId), true)] : []
    )
    for (const look of await Promise.allSettled(looks))
      if (look.status === "rejected" && !(look.reason instanceof Disconnected)) throw look.reason
  })
}

/** Several queues are used, so that the node that is cut off owns one of them. */
export const ticketWorkload = (run: Run): void => {
  if (run.scenario.faults.some(isLongCut)) for (const number of [1, 2, 3, 4]) worker(run, `tickets-${number}`)
}
