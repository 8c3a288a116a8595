/**
 * Addresses as RabbitMQ has them. docs/reference/protocols/amqp-1.0.md lists the forms.
 */
import { isShortText } from "./FieldValues.js"

export type Address =
  /** `isCreated`: where it is missing. */
  | { readonly kind: "queue"; readonly queue: string; readonly isCreated: boolean; readonly isPlain: boolean }
  /** Without a routing key, each message's subject is that. */
  | { readonly kind: "exchange"; readonly exchange: string; readonly routingKey: string | undefined; readonly isOld: boolean }
  /** Each message's subject names the queue. */
  | { readonly kind: "subject" }
  | { readonly kind: "management" }

const encode = (name: string): string =>
  name.replace(/[^A-Za-z0-9._~-]+/g, (run) => Buffer.from(run).toString("hex").toUpperCase().replace(/../g, "%$&"))

export { encode as percentEncoded }

export const queueAddress = (queue: string): string => `/queues/${encode(queue)}`

export const exchangeAddress = (exchange: string, routingKey: string): string =>
  `/exchanges/${encode(exchange)}/${encode(routingKey)}`

/** undefined: it is malformed, or too long for a name. */
export const percentDecoded = (segment: string): string | undefined => {
  try {
    const name = segment.includes("%") ? decodeURIComponent(segment) : segment
    return isShortText(name) ? name : undefined
  } catch {
    return undefined
  }
}

/** The older forms escape only the slash. */
const oldDecoded = (segment: string): string | undefined => {
  const name = segment.replace(/%2F/g, "/")
  return isShortText(name) ? name : undefined
}

const queueOf = (queue: string | undefined, isCreated: boolean, isPlain = false): Address | undefined =>
  queue === undefined || queue === "" || /[\r\n]/.test(queue) ? undefined : { kind: "queue", queue, isCreated, isPlain }

/** undefined: it has none of the forms. */
export const parseAddress = (address: string): Address | undefined => {
  if (!address.startsWith("/")) return queueOf(isShortText(address) ? address : undefined, true, true)
  const [, form, ...segments] = address.split("/", 5)
  const names = segments.map(form === "queues" || form === "exchanges" ? percentDecoded : oldDecoded)
  const [first, second] = names
  if (names.includes(undefined)) return undefined
  switch (`${form}/${names.length}`) {
    case "queues/1":
      return queueOf(first, false)
    case "exchanges/1":
    case "exchanges/2":
      if (first === "" || first === "amq.default") return undefined
      return { kind: "exchange", exchange: first as string, routingKey: second ?? "", isOld: false }
    case "exchange/1":
    case "exchange/2":
      return { kind: "exchange", exchange: first === "amq.default" ? "" : (first as string), routingKey: second, isOld: true }
    case "topic/1":
      return { kind: "exchange", exchange: "amq.topic", routingKey: first, isOld: true }
    case "amq/2":
      return first === "queue" ? queueOf(second, false) : undefined
    case "queue/1":
      return queueOf(first, true)
    case "queue/0":
      return { kind: "subject" }
    case "management/0":
      return { kind: "management" }
    default:
      return undefined
  }
}
