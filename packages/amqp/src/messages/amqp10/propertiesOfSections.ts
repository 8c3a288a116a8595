/**
 * The sections of a message of AMQP 1.0 as properties of 0.9.1, which exchanges, interceptors and the other protocols read.
 */
import type { Properties } from "../../codec/ContentHeader.js"
import { type Field, text } from "../../codec/FieldTable.js"
import { parseAddress } from "./Address.js"
import { Property, type Sections } from "../../codec/amqp10/Sections.js"
import { integerOf, lookUp, textOf, type Value } from "../../codec/amqp10/Value.js"
import { deathsAnnotation, deathsHeader, headerOfDeaths } from "./Deaths.js"
import { fieldOf, isShortText, textOfBytes, uuidUrn } from "./FieldValues.js"

/** The property `type` of a message whose body is AMQP 1.0's body sections. */
export const encodedType = "amqp-1.0"
export const typeAnnotation = "x-basic-type"
/** More routing keys, as the header `CC` of 0.9.1. */
export const copiesAnnotation = "x-cc"
export const replyTopicHeader = "x-reply-to-topic"

/** Said by the broker for each delivery. */
const deliveryAnnotations: ReadonlySet<string> = new Set(["x-exchange", "x-routing-key", typeAnnotation])

/** A content header cannot be split, and clients drop the connection at a frame above 128 KiB. */
const headersBytesMax = 124 * 1024

/** About what it takes in a table, and never less. */
const sizeOf = (field: Field): number => {
  if (field.type === "A") return field.value.reduce((sum, one) => sum + sizeOf(one), 5)
  if (field.type === "F") return [...field.value].reduce((sum, [name, one]) => sum + 1 + Buffer.byteLength(name) + sizeOf(one), 5)
  return field.type === "S" || field.type === "x" ? 5 + Buffer.byteLength(field.value) : 9
}

const short = (given: string | undefined): string | undefined => (given !== undefined && isShortText(given) ? given : undefined)

class Headers {
  readonly fields = new Map<string, Field>()
  private roomBytes = headersBytesMax

  set(name: string | undefined, field: Field | undefined): void {
    if (name === undefined || field === undefined || !isShortText(name)) return
    const sizeBytes = 1 + Buffer.byteLength(name) + sizeOf(field)
    if (sizeBytes > this.roomBytes) return
    this.roomBytes -= sizeBytes
    this.fields.set(name, field)
  }

  /** An id that is no short text becomes the header `name`. */
  idOf(id: Value | undefined, name: string): string | undefined {
    if (id === undefined || id.type === "null") return undefined
    const asText = id.type === "uuid" ? uuidUrn(id.value) : id.type === "ulong" ? String(id.value) : short(textOf(id))
    if (asText === undefined) this.set(name, fieldOf(id))
    return asText
  }

  /** 0.9.1 replies to a queue by its name, MQTT to a topic. */
  replyToOf(given: string | undefined): string | undefined {
    const address = given === undefined ? undefined : parseAddress(given)
    if (address?.kind === "queue") return short(address.queue)
    if (address?.kind === "exchange" && address.exchange === "amq.topic" && address.routingKey !== undefined)
      this.set(replyTopicHeader, text(address.routingKey))
    return short(given)
  }
}

const isSimple = ({ type }: Value): boolean => type !== "list" && type !== "array" && type !== "map"

export const propertiesOfSections = ({ annotations, application, header, mark, properties }: Sections): Properties => {
  const headers = new Headers()
  const messageId = headers.idOf(properties[Property.messageId], "x-message-id")
  const correlationId = headers.idOf(properties[Property.correlationId], "x-correlation-id")
  const replyTo = headers.replyToOf(textOf(properties[Property.replyTo]))
  const annotated = new Set<string>()
  // The broker's own come last in the map, and must find room.
  for (const [key, value] of annotations.toReversed()) {
    const name = textOf(key)
    if (name === undefined || !name.startsWith("x-") || deliveryAnnotations.has(name) || name === deathsHeader) continue
    const header = name === deathsAnnotation ? deathsHeader : name === copiesAnnotation ? "CC" : name
    headers.set(header, name === deathsAnnotation ? headerOfDeaths(value) : fieldOf(value))
    annotated.add(header)
  }
  // Application properties are simple values, so none can pass for the lists CC and BCC, whose keys need rights.
  for (const [key, value] of application) {
    const name = textOf(key)
    if (isSimple(value) && !annotated.has(name ?? "")) headers.set(name, fieldOf(value))
  }
  const user = properties[Property.userId]
  const created = properties[Property.creationTime]
  const ttl = integerOf(header[2])
  return {
    contentType: short(textOf(properties[Property.contentType])),
    contentEncoding: short(textOf(properties[Property.contentEncoding])),
    headers: headers.fields.size === 0 ? undefined : headers.fields,
    deliveryMode: header[0]?.value === true ? 2 : 1,
    priority: integerOf(header[1]),
    correlationId,
    replyTo,
    expiration: ttl === undefined ? undefined : String(ttl),
    messageId,
    timestamp: created?.type === "timestamp" && created.value >= 0 ? Math.floor(Number(created.value) / 1000) : undefined,
    type: mark === 0 ? encodedType : short(textOf(lookUp(annotations, typeAnnotation))),
    userId: user?.type === "binary" && user.value.length > 0 ? short(textOfBytes(user.value)) : undefined,
    appId: short(textOf(properties[Property.groupId]))
  }
}
