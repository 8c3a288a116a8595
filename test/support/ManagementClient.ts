/**
 * Requests to RabbitMQ's management HTTP API, of this broker or of a real RabbitMQ.
 */
import type { BrokerProcess } from "./BrokerProcess.js"

export interface ManagementAnswer {
  readonly status: number
  // biome-ignore lint/suspicious/noExplicitAny: tests look into whatever JSON came
  readonly body: any
  readonly location: string | null
}

export type ManagementClient = (method: string, path: string, body?: unknown) => Promise<ManagementAnswer>

export const managementClient =
  (port: number, login = "guest:guest", more: Readonly<Record<string, string>> = {}): ManagementClient =>
  async (method, path, body) => {
    const headers = { authorization: `Basic ${btoa(login)}`, "content-type": "application/json", ...more }
    const content = body === undefined ? null : typeof body === "string" ? body : JSON.stringify(body)
    const response = await fetch(`http://127.0.0.1:${port}/api/${path}`, { method, headers, body: content })
    const text = await response.text()
    const isJson = text !== "" && response.headers.get("content-type")?.includes("json") === true
    return { status: response.status, body: isJson ? JSON.parse(text) : undefined, location: response.headers.get("location") }
  }

export const managementPort = async (broker: BrokerProcess, token?: string): Promise<number> => {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const answer = await fetch(`${broker.adminUrl}/api/v1/status`, { headers })
  const { listeners } = (await answer.json()) as { listeners: Array<{ name: string; port: number }> }
  const port = listeners.find(({ name }) => name === "amqp.http")?.port
  if (port === undefined) throw new Error("the broker does not serve RabbitMQ's HTTP API")
  return port
}
