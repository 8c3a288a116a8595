/**
 * Policies and arguments name the exchanges to which messages are passed on. Such an exchange need not exist, and the messages are then lost.
 */
import type { AmqpExchangeSummary, AmqpPolicySummary, AmqpQueueSummary } from "@effectmq/schemas/admin/Amqp"
import { call, find } from "../api.js"
import { short, shortList } from "../text.js"

const keys = ["dead-letter-exchange", "x-dead-letter-exchange", "alternate-exchange"]

type Table = Readonly<Record<string, unknown>>

const exchangesIn = (table: Table): ReadonlyArray<string> =>
  keys.map((key) => table[key]).filter((name): name is string => typeof name === "string" && name !== "")

/** A warning if the definition of a policy, or the arguments of a queue or an exchange, name an exchange that does not exist. */
export const missingExchangesIn = async (table: Table): Promise<string | undefined> => {
  const warnings: Array<string> = []
  for (const name of exchangesIn(table)) {
    if ((await find(["amqp", "details", "exchanges", name])) === undefined)
      warnings.push(`There is no exchange ${short(name)}, so the messages that are passed on to it are lost.`)
  }
  return warnings.join(" ") || undefined
}

/** A warning if policies, queues or other exchanges pass messages on to this exchange. */
export const usesOfExchange = async (exchange: string): Promise<string | undefined> => {
  const policiesAt = (kind: string) => call<ReadonlyArray<typeof AmqpPolicySummary.Type>>(["amqp", kind])
  const [policies, operatorPolicies, queues, exchanges] = await Promise.all([
    policiesAt("policies"),
    policiesAt("operator-policies"),
    call<ReadonlyArray<AmqpQueueSummary>>(["amqp", "queues"]),
    call<ReadonlyArray<AmqpExchangeSummary>>(["amqp", "exchanges"])
  ])
  const named = (noun: string, name: string, table: Table) =>
    exchangesIn(table).includes(exchange) ? [`the ${noun} ${name}`] : []
  const users = [
    ...[...policies, ...operatorPolicies].flatMap(({ definition, name }) => named("policy", name, definition)),
    ...queues.flatMap((queue) => named("queue", queue.name, queue.arguments)),
    ...exchanges.flatMap((other) => named("exchange", other.name, other.arguments))
  ]
  return users.length === 0
    ? undefined
    : `It gets the dead letters or unroutable messages of ${shortList(users)}, which will be lost.`
}
