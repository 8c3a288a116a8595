/**
 * One message through each protocol, by its usual client for Node.
 */
import { connect } from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { connectAsync } from "mqtt"

export interface Ports {
  readonly mqtt: number
  readonly kafka: number
  readonly amqp: number
}

interface Login {
  readonly username: string
  readonly password: string
}

export const byMqtt = async (port: number, login?: Login): Promise<string> => {
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { ...login, reconnectPeriod: 0 })
  try {
    const received = new Promise<string>((resolve) => client.on("message", (_, payload) => resolve(String(payload))))
    await client.subscribeAsync("greeting")
    await client.publishAsync("greeting", "hello", { qos: 1 })
    return await received
  } finally {
    await client.endAsync()
  }
}

/** The offset of the record. */
export const byKafka = async (port: number, login: Login): Promise<number> => {
  const sasl = { mechanism: "plain", ...login } as const
  const kafka = new Kafka({ brokers: [`127.0.0.1:${port}`], sasl, logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  try {
    await producer.connect()
    const [stored] = await producer.send({ topic: "greetings", messages: [{ value: "hello", partition: 0 }] })
    return Number(stored?.baseOffset)
  } finally {
    await producer.disconnect()
  }
}

/** Publishes to a durable queue, and returns how many messages it has then. */
export const byAmqp = async (port: number, { password, username }: Login): Promise<number> => {
  const connection = await connect(`amqp://${username}:${password}@127.0.0.1:${port}`, { noDelay: true })
  try {
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue("greetings")
    channel.sendToQueue("greetings", Buffer.from("hello"), { persistent: true })
    await channel.waitForConfirms()
    return (await channel.checkQueue("greetings")).messageCount
  } finally {
    await connection.close()
  }
}

export const byEveryProtocol = (ports: Ports, login: Login) =>
  Promise.all([byMqtt(ports.mqtt, login), byKafka(ports.kafka, login), byAmqp(ports.amqp, login)])
