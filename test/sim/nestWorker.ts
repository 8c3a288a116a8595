/**
 * A NestJS service that charges the orders of a queue. It imports nothing of EffectMQ. Its decorators are called as functions, because this
 * repository does not compile their syntax.
 */
import process from "node:process"
import { Inject, Injectable, Logger, Module } from "@nestjs/common"
import { NestFactory } from "@nestjs/core"
import amqp, { type ChannelModel } from "amqplib"

class Payments {
  constructor(private readonly sendsIdempotencyKey: boolean) {}

  async charge(order: string): Promise<void> {
    const response = await fetch(`${process.env["PAYMENTS_URL"]}/charges`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ order, key: this.sendsIdempotencyKey ? order : undefined }),
      signal: AbortSignal.timeout(3000)
    })
    if (!response.ok) throw new Error(`the payment failed with status ${response.status}`)
  }
}

class OrderConsumer {
  private readonly logger = new Logger("OrderConsumer")
  private connection: ChannelModel | undefined

  constructor(private readonly payments: Payments) {}

  async onModuleInit(): Promise<void> {
    this.connection = await amqp.connect(process.env["AMQP_URL"] as string)
    const channel = await this.connection.createChannel()
    // The supervisor restarts a worker that has lost its channel.
    channel.on("error", () => process.exit(1))
    await channel.assertQueue("orders")
    await channel.prefetch(5)
    await channel.consume("orders", async (message) => {
      if (message === null) return process.exit(1)
      try {
        await this.payments.charge(String(message.content))
        channel.ack(message)
      } catch (error) {
        this.logger.warn(String(error))
        setTimeout(() => channel.nack(message), 500)
      }
    })
  }

  async onApplicationShutdown(): Promise<void> {
    await this.connection?.close()
    this.logger.log("the connection is closed")
  }
}
Injectable()(OrderConsumer)
Inject(Payments)(OrderConsumer, undefined, 0)

export const startNestWorker = async (sendsIdempotencyKey: boolean): Promise<void> => {
  class WorkerModule {}
  Module({ providers: [OrderConsumer, { provide: Payments, useValue: new Payments(sendsIdempotencyKey) }] })(WorkerModule)
  const application = await NestFactory.createApplicationContext(WorkerModule)
  application.enableShutdownHooks()
}
