/**
 * The formats in which queues keep messages. The number is stored with each message, in four bits.
 */
export const messageFormat = { amqp091: 0, amqp10: 1 } as const
