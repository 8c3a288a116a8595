// Writes "partition:offset" for each record of NAME-in to NAME-out, exactly once. Arguments: bootstrap servers, NAME.
// KafkaJS does not ask for stable offsets, so it fences its predecessor before it joins, and begins anew after any error.
import process from "node:process"
import kafkajs from "kafkajs"

const [servers, name] = process.argv.slice(2)
const kafka = new kafkajs.Kafka({ brokers: servers.split(","), requestTimeout: 10_000, logLevel: kafkajs.logLevel.NOTHING })
const producer = kafka.producer({ transactionalId: name, createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
const consumer = kafka.consumer({ groupId: name, sessionTimeout: 10_000, maxWaitTimeInMs: 200 })
const die = (error) => {
  console.error(error.message)
  process.exit(1)
}
await producer.connect()
await consumer.connect()
await consumer.subscribe({ topic: `${name}-in`, fromBeginning: true })
consumer.on(consumer.events.CRASH, ({ payload }) => die(payload.error))
let joins = 0
consumer.on(consumer.events.GROUP_JOIN, () => ++joins > 1 && die(new Error("the group has rebalanced")))

let round = 0
const copy = async ({ messages, partition, topic }) => {
  for (const commits of round++ % 5 === 0 ? [false, true] : [true]) {
    const transaction = await producer.transaction()
    await transaction.send({
      topic: `${name}-out`,
      messages: messages.map(({ offset }) => ({ partition, value: `${partition}:${offset}` }))
    })
    const partitions = [{ partition, offset: String(Number(messages.at(-1).offset) + 1) }]
    await transaction.sendOffsets({ consumerGroupId: name, topics: [{ topic, partitions }] })
    await (commits ? transaction.commit() : transaction.abort())
  }
}
await consumer.run({ autoCommit: false, eachBatch: ({ batch }) => copy(batch).catch(die) })
