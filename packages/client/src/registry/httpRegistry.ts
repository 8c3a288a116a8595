/**
 * Registers schemas through Confluent's Schema Registry API.
 */
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import * as Effect from "effect/Effect"
import { AccessDenied, Refused, SchemaRejected, Unavailable } from "../ClientError.js"
import type { RegisterSchema } from "../ClientOptions.js"
import { type ClientRuntime, classifyTransport, listOf, passwordOf } from "../runtime/ClientRuntime.js"

// The answer to a registration can repeat the schema.
const answerBytesMax = 16 * 1024 * 1024
const messageLengthMax = 65_536
const requestTimeoutMs = 10_000

interface Answer {
  readonly status: number
  readonly message: string
}

const messageOf = (body: string): string => {
  try {
    return String(JSON.parse(body).message ?? body).slice(0, messageLengthMax)
  } catch {
    return body.slice(0, 200)
  }
}

const post = async (
  { options: { login }, tls }: ClientRuntime,
  address: string,
  subject: string,
  schema: string
): Promise<Answer> => {
  if (!/^https?:\/\//.test(address)) throw new Refused({ message: "the option registry must be an http or https URL" })
  if (tls !== undefined && address.startsWith("http:") && (login !== undefined || new URL(address).password !== "")) {
    throw new Refused({ message: "with the option tls, the registry needs an https URL: http would expose the password" })
  }
  const tenant = login?.tenant === undefined ? "" : `/tenants/${encodeURIComponent(login.tenant)}`
  const url = new URL(`${address.replace(/\/$/, "")}${tenant}/subjects/${encodeURIComponent(subject)}/versions`)
  const http = tls === undefined ? OutgoingHttp.shared : OutgoingHttp.direct({ tls, keepsAlive: false })
  const { body, status } = await http.send({
    url,
    method: "POST",
    headers: {
      "content-type": "application/vnd.schemaregistry.v1+json",
      authorization: login && `Basic ${Buffer.from(`${login.username}:${passwordOf(login)}`).toString("base64")}`
    },
    body: JSON.stringify({ schemaType: "JSON", schema }),
    timeoutMs: requestTimeoutMs,
    answerBytesMax,
    isRepeatable: true
  })
  return { status, message: messageOf(body.toString()) }
}

export const httpRegistry = (runtime: ClientRuntime, urls: string | ReadonlyArray<string>): RegisterSchema => {
  const addresses = listOf(urls)
  let attempts = 0
  const attempt = async (subject: string, schema: string) => {
    const answer = await post(runtime, addresses[attempts++ % addresses.length], subject, schema)
    const message = `the schema registry answers ${answer.status}: ${answer.message}`
    if (answer.status === 401 || answer.status === 403) throw new AccessDenied({ message })
    if (answer.status === 429 || answer.status >= 500) throw new Unavailable({ message })
    if (![200, 409, 422].includes(answer.status)) throw new Refused({ message })
    return answer
  }
  return (subject, schema) =>
    Effect.flatMap(
      runtime.retrying(`register the schema ${subject}`, classifyTransport, () => attempt(subject, schema)),
      ({ message, status }) => (status === 200 ? Effect.void : Effect.fail(new SchemaRejected({ subject, message })))
    )
}
