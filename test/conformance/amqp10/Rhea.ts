/**
 * rhea with promises.
 */
import rhea, { type Connection, type ConnectionOptions, type Delivery, type EventContext, type Message } from "rhea"

export interface RheaClient {
  readonly connection: Connection
  isClosed(): boolean
  /** `accepted`, `released`, `rejected`, or the condition that ended the link. */
  send(address: string, message: Message): Promise<string>
  /** Accepts what comes, and adds it to the answer. */
  receive(address: string): Promise<Array<Message>>
  close(): Promise<void>
}

const ignore = () => undefined
const conditionOf = (error: unknown) => String((error as { condition?: string } | undefined)?.condition)

/** Rejects if the broker refuses the connection. */
export const openRhea = async (options: object): Promise<RheaClient> => {
  const container = rhea.create_container()
  for (const event of ["error", "connection_error", "session_error", "sender_error", "receiver_error"])
    container.on(event, ignore)
  const connection = container.connect({
    host: "127.0.0.1",
    reconnect: false,
    tcp_no_delay: true,
    ...options
  } as unknown as ConnectionOptions)
  let isClosed = false
  const ended = new Promise<void>((resolve) => {
    for (const event of ["disconnected", "connection_close"]) connection.on(event, () => resolve())
  }).then(() => {
    isClosed = true
  })
  // A refusal is an open and a close, so only a session shows that the client is in.
  const begun = new Promise((resolve) => connection.once("session_open", resolve))
  connection.create_session().begin()
  await Promise.race([begun, ended.then(() => Promise.reject(new Error(`refused: ${conditionOf(connection.error)}`)))])
  return {
    connection,
    isClosed: () => isClosed,
    send: (address, message) =>
      new Promise((resolve) => {
        const sender = connection.open_sender(address)
        let delivery: Delivery | undefined
        sender.on("sendable", () => (delivery ??= sender.send(message)))
        for (const outcome of ["accepted", "released", "rejected"]) {
          sender.on(outcome, () => {
            resolve(outcome)
            sender.close()
          })
        }
        sender.on("sender_error", () => resolve(conditionOf(sender.error)))
        void ended.then(() => resolve("disconnected"))
      }),
    receive: (address) =>
      new Promise((resolve) => {
        const messages: Array<Message> = []
        const receiver = connection.open_receiver(address)
        receiver.on("message", ({ message }: EventContext) => messages.push(message as Message))
        receiver.on("receiver_open", () => resolve(messages))
      }),
    close: () => {
      connection.close()
      return ended
    }
  }
}
