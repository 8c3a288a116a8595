/**
 * Properties of 0.9.1 as sections of AMQP 1.0: for a message that another protocol published, and for changes to one of 1.0.
 */
import { keyOfTopic } from "@effectmq/schemas/RoutingKey"
import type { Properties } from "../../codec/ContentHeader.js"
import { type Field, sameField } from "../../codec/FieldTable.js"
import { exchangeAddress, queueAddress } from "./Address.js"
import { noSections, Property, type Sections } from "../../codec/amqp10/Sections.js"
import { binary, boolean, integer, nil, type Pairs, string, symbol, type Value } from "../../codec/amqp10/Value.js"
import { deathsAnnotation, deathsHeader, deathsOfHeader } from "./Deaths.js"
import { valueOfField } from "./FieldValues.js"
import { copiesAnnotation, replyTopicHeader, typeAnnotation } from "./propertiesOfSections.js"

const idHeaders = { messageId: "x-message-id", correlationId: "x-correlation-id" } as const
const propertyHeaders: ReadonlySet<string> = new Set([...Object.values(idHeaders), replyTopicHeader])

const idOf = (properties: Properties, name: keyof typeof idHeaders): Value => {
  const id = properties[name]
  const bytes = properties.bytesByName?.[name]
  if (bytes !== undefined) return binary(bytes)
  if (id === undefined) {
    const field = properties.headers?.get(idHeaders[name])
    return field?.type === "S" || field?.type === "x" ? valueOfField(field) : nil
  }
  if (!/^urn:uuid:[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(id)) return string(id)
  return { type: "uuid", value: Buffer.from(id.slice(9).replaceAll("-", ""), "hex") }
}

const replyToOf = ({ headers, replyTo }: Properties): Value => {
  const topic = headers?.get(replyTopicHeader)
  if (topic?.type === "S") return string(exchangeAddress("amq.topic", keyOfTopic(topic.value)))
  return replyTo === undefined ? nil : string(replyTo.startsWith("/") ? replyTo : queueAddress(replyTo))
}

const optional = <A>(given: A | undefined, value: (given: A) => Value): Value => (given === undefined ? nil : value(given))

const propertyValues = (properties: Properties): Array<Value> => {
  const values = Array<Value>(Property.groupId + 1).fill(nil)
  values[Property.messageId] = idOf(properties, "messageId")
  values[Property.userId] = optional(properties.userId, (user) => binary(Buffer.from(user)))
  values[Property.replyTo] = replyToOf(properties)
  values[Property.correlationId] = idOf(properties, "correlationId")
  values[Property.contentType] = optional(properties.contentType, symbol)
  values[Property.contentEncoding] = optional(properties.contentEncoding, symbol)
  values[Property.creationTime] = optional(properties.timestamp, (seconds) => integer("timestamp", seconds * 1000))
  values[Property.groupId] = optional(properties.appId, string)
  return values
}

const without = (pairs: Pairs, names: { has(name: string): boolean }): Pairs =>
  pairs.filter(([key]) => !names.has(key.value as string))

/** Headers whose names begin with `x-` are annotations, the others application properties. undefined removes one. */
export const withHeaderFields = (sections: Sections, headers: ReadonlyMap<string, Field | undefined>): Sections => {
  const annotations: Array<readonly [Value, Value]> = []
  const application: Array<readonly [Value, Value]> = []
  const names = new Set(headers.keys())
  if (names.has(deathsHeader)) names.add(deathsAnnotation)
  if (names.has("CC")) names.add(copiesAnnotation)
  for (const [name, field] of headers) {
    if (field === undefined || propertyHeaders.has(name) || name === deathsAnnotation || name === copiesAnnotation) continue
    if (name === deathsHeader) annotations.push([symbol(deathsAnnotation), deathsOfHeader(field)])
    else if (name === "CC" && field.type === "A") annotations.push([symbol(copiesAnnotation), valueOfField(field)])
    else if (name.startsWith("x-")) annotations.push([symbol(name), valueOfField(field)])
    else if (field.type !== "A" && field.type !== "F") application.push([string(name), valueOfField(field)])
  }
  // Application properties are part of the bare message, which an annotation leaves alone.
  const removed = { has: (name: string) => names.has(name) && !(name.startsWith("x-") && headers.get(name) !== undefined) }
  return {
    ...sections,
    annotations: [...without(sections.annotations, names), ...annotations],
    application: [...without(sections.application, removed), ...application]
  }
}

export const sectionsOfProperties = (properties: Properties, mark: number): Sections => {
  const { deliveryMode, expiration, headers, priority, type } = properties
  const ttl = Number(expiration)
  const values = propertyValues(properties)
  const sections: Sections = {
    ...noSections,
    header: [
      boolean(deliveryMode === 2),
      optional(priority, (given) => integer("ubyte", given)),
      Number.isInteger(ttl) && ttl >= 0 ? integer("uint", Math.min(ttl, 0xffffffff)) : nil
    ],
    annotations: type === undefined ? [] : [[symbol(typeAnnotation), string(type)]],
    properties: values.every((value) => value === nil) ? [] : values,
    mark
  }
  return headers === undefined ? sections : withHeaderFields(sections, headers)
}

const isSame = (left: Value, right: Value): boolean =>
  Buffer.isBuffer(left.value) ? Buffer.isBuffer(right.value) && left.value.equals(right.value) : left.value === right.value

/** Applies what differs between two of its views in 0.9.1. All else stays as it was published, types included. */
export const withChanges = (sections: Sections, before: Properties, after: Properties): Sections => {
  const properties = [...sections.properties]
  const old = propertyValues(before)
  for (const [at, value] of propertyValues(after).entries()) if (!isSame(old[at] as Value, value)) properties[at] = value
  const changes = new Map<string, Field | undefined>()
  for (const name of before.headers?.keys() ?? []) if (after.headers?.has(name) !== true) changes.set(name, undefined)
  for (const [name, field] of after.headers ?? []) {
    const known = before.headers?.get(name)
    if (known === undefined || !sameField(known, field)) changes.set(name, field)
  }
  // A changed application property whose name begins with `x-` must not stay beside its new value.
  return withHeaderFields({ ...sections, properties, application: without(sections.application, changes) }, changes)
}
