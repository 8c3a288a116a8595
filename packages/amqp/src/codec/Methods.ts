/**
 * Every method of AMQP 0.9.1 and of RabbitMQ's extensions: class id, method id, and its fields in the order of the wire.
 *
 * These are the facts of the official descriptor; a test compares them with it.
 */
import type { FieldTable } from "./FieldTable.js"

/** The types that fields are of [AMQP 4.2.5]. Bits that follow each other share a byte. */
export interface FieldTypes {
  readonly bit: boolean
  readonly octet: number
  readonly short: number
  readonly long: number
  readonly longlong: number
  readonly shortstr: string
  readonly longstr: Buffer
  readonly table: FieldTable
}

type Fields = Readonly<Record<string, keyof FieldTypes>>

export interface MethodShape<F extends Fields = Fields> {
  readonly classId: number
  readonly methodId: number
  readonly fields: F
}

const method = <const F extends Fields>(classId: number, methodId: number, fields: F): MethodShape<F> => ({
  classId,
  methodId,
  fields
})

export const methods = {
  "connection.start": method(10, 10, {
    versionMajor: "octet",
    versionMinor: "octet",
    serverProperties: "table",
    mechanisms: "longstr",
    locales: "longstr"
  }),
  "connection.start-ok": method(10, 11, {
    clientProperties: "table",
    mechanism: "shortstr",
    response: "longstr",
    locale: "shortstr"
  }),
  "connection.secure": method(10, 20, { challenge: "longstr" }),
  "connection.secure-ok": method(10, 21, { response: "longstr" }),
  "connection.tune": method(10, 30, { channelMax: "short", frameMax: "long", heartbeat: "short" }),
  "connection.tune-ok": method(10, 31, { channelMax: "short", frameMax: "long", heartbeat: "short" }),
  "connection.open": method(10, 40, { virtualHost: "shortstr", capabilities: "shortstr", insist: "bit" }),
  "connection.open-ok": method(10, 41, { knownHosts: "shortstr" }),
  "connection.close": method(10, 50, { replyCode: "short", replyText: "shortstr", classId: "short", methodId: "short" }),
  "connection.close-ok": method(10, 51, {}),
  "connection.blocked": method(10, 60, { reason: "shortstr" }),
  "connection.unblocked": method(10, 61, {}),
  "connection.update-secret": method(10, 70, { newSecret: "longstr", reason: "shortstr" }),
  "connection.update-secret-ok": method(10, 71, {}),
  "channel.open": method(20, 10, { outOfBand: "shortstr" }),
  "channel.open-ok": method(20, 11, { channelId: "longstr" }),
  "channel.flow": method(20, 20, { active: "bit" }),
  "channel.flow-ok": method(20, 21, { active: "bit" }),
  "channel.close": method(20, 40, { replyCode: "short", replyText: "shortstr", classId: "short", methodId: "short" }),
  "channel.close-ok": method(20, 41, {}),
  "access.request": method(30, 10, {
    realm: "shortstr",
    exclusive: "bit",
    passive: "bit",
    active: "bit",
    write: "bit",
    read: "bit"
  }),
  "access.request-ok": method(30, 11, { ticket: "short" }),
  "exchange.declare": method(40, 10, {
    ticket: "short",
    exchange: "shortstr",
    type: "shortstr",
    passive: "bit",
    durable: "bit",
    autoDelete: "bit",
    internal: "bit",
    nowait: "bit",
    arguments: "table"
  }),
  "exchange.declare-ok": method(40, 11, {}),
  "exchange.delete": method(40, 20, { ticket: "short", exchange: "shortstr", ifUnused: "bit", nowait: "bit" }),
  "exchange.delete-ok": method(40, 21, {}),
  "exchange.bind": method(40, 30, {
    ticket: "short",
    destination: "shortstr",
    source: "shortstr",
    routingKey: "shortstr",
    nowait: "bit",
    arguments: "table"
  }),
  "exchange.bind-ok": method(40, 31, {}),
  "exchange.unbind": method(40, 40, {
    ticket: "short",
    destination: "shortstr",
    source: "shortstr",
    routingKey: "shortstr",
    nowait: "bit",
    arguments: "table"
  }),
  "exchange.unbind-ok": method(40, 51, {}),
  "queue.declare": method(50, 10, {
    ticket: "short",
    queue: "shortstr",
    passive: "bit",
    durable: "bit",
    exclusive: "bit",
    autoDelete: "bit",
    nowait: "bit",
    arguments: "table"
  }),
  "queue.declare-ok": method(50, 11, { queue: "shortstr", messageCount: "long", consumerCount: "long" }),
  "queue.bind": method(50, 20, {
    ticket: "short",
    queue: "shortstr",
    exchange: "shortstr",
    routingKey: "shortstr",
    nowait: "bit",
    arguments: "table"
  }),
  "queue.bind-ok": method(50, 21, {}),
  "queue.purge": method(50, 30, { ticket: "short", queue: "shortstr", nowait: "bit" }),
  "queue.purge-ok": method(50, 31, { messageCount: "long" }),
  "queue.delete": method(50, 40, { ticket: "short", queue: "shortstr", ifUnused: "bit", ifEmpty: "bit", nowait: "bit" }),
  "queue.delete-ok": method(50, 41, { messageCount: "long" }),
  "queue.unbind": method(50, 50, {
    ticket: "short",
    queue: "shortstr",
    exchange: "shortstr",
    routingKey: "shortstr",
    arguments: "table"
  }),
  "queue.unbind-ok": method(50, 51, {}),
  "basic.qos": method(60, 10, { prefetchSize: "long", prefetchCount: "short", global: "bit" }),
  "basic.qos-ok": method(60, 11, {}),
  "basic.consume": method(60, 20, {
    ticket: "short",
    queue: "shortstr",
    consumerTag: "shortstr",
    noLocal: "bit",
    noAck: "bit",
    exclusive: "bit",
    nowait: "bit",
    arguments: "table"
  }),
  "basic.consume-ok": method(60, 21, { consumerTag: "shortstr" }),
  "basic.cancel": method(60, 30, { consumerTag: "shortstr", nowait: "bit" }),
  "basic.cancel-ok": method(60, 31, { consumerTag: "shortstr" }),
  "basic.publish": method(60, 40, {
    ticket: "short",
    exchange: "shortstr",
    routingKey: "shortstr",
    mandatory: "bit",
    immediate: "bit"
  }),
  "basic.return": method(60, 50, { replyCode: "short", replyText: "shortstr", exchange: "shortstr", routingKey: "shortstr" }),
  "basic.deliver": method(60, 60, {
    consumerTag: "shortstr",
    deliveryTag: "longlong",
    redelivered: "bit",
    exchange: "shortstr",
    routingKey: "shortstr"
  }),
  "basic.get": method(60, 70, { ticket: "short", queue: "shortstr", noAck: "bit" }),
  "basic.get-ok": method(60, 71, {
    deliveryTag: "longlong",
    redelivered: "bit",
    exchange: "shortstr",
    routingKey: "shortstr",
    messageCount: "long"
  }),
  "basic.get-empty": method(60, 72, { clusterId: "shortstr" }),
  "basic.ack": method(60, 80, { deliveryTag: "longlong", multiple: "bit" }),
  "basic.reject": method(60, 90, { deliveryTag: "longlong", requeue: "bit" }),
  "basic.recover-async": method(60, 100, { requeue: "bit" }),
  "basic.recover": method(60, 110, { requeue: "bit" }),
  "basic.recover-ok": method(60, 111, {}),
  "basic.nack": method(60, 120, { deliveryTag: "longlong", multiple: "bit", requeue: "bit" }),
  "confirm.select": method(85, 10, { nowait: "bit" }),
  "confirm.select-ok": method(85, 11, {}),
  "tx.select": method(90, 10, {}),
  "tx.select-ok": method(90, 11, {}),
  "tx.commit": method(90, 20, {}),
  "tx.commit-ok": method(90, 21, {}),
  "tx.rollback": method(90, 30, {}),
  "tx.rollback-ok": method(90, 31, {})
} as const

export type MethodName = keyof typeof methods

/** The values of a method's fields. */
export type FieldsOf<Name extends MethodName> = {
  readonly [Field in keyof (typeof methods)[Name]["fields"]]: (typeof methods)[Name]["fields"][Field] extends keyof FieldTypes
    ? FieldTypes[(typeof methods)[Name]["fields"][Field]]
    : never
}

export type MethodOf<Name extends MethodName> = FieldsOf<Name> & { readonly name: Name }
export type Method = { [Name in MethodName]: MethodOf<Name> }[MethodName]

/** Class id and method id as one number, as they stand at the beginning of a method frame. */
export const methodKey = (classId: number, methodId: number): number => classId * 65536 + methodId

export const nameByKey: ReadonlyMap<number, MethodName> = new Map(
  Object.entries(methods).map(([name, { classId, methodId }]) => [methodKey(classId, methodId), name as MethodName])
)
