/**
 * All cases, by subject.
 */
import { matchesGlob } from "node:path"
import type { Case, Cases } from "./Case.ts"
import { accessCases } from "./subjects/accessCases.ts"
import { adminCases } from "./subjects/adminCases.ts"
import { amqpCases } from "./subjects/amqpCases.ts"
import { clusterCases } from "./subjects/clusterCases.ts"
import { connectorCases } from "./subjects/connectorCases.ts"
import { crossingCases } from "./subjects/crossingCases.ts"
import { kafkaCases } from "./subjects/kafkaCases.ts"
import { libraryCases } from "./subjects/libraryCases.ts"
import { mqttCases } from "./subjects/mqttCases.ts"
import { rocketMqCases } from "./subjects/rocketMqCases.ts"
import { ruleCases } from "./subjects/ruleCases.ts"
import { schemaCases } from "./subjects/schemaCases.ts"
import { sessionCases } from "./subjects/sessionCases.ts"
import { storageCases } from "./subjects/storageCases.ts"

const casesBySubject: Readonly<Record<string, Cases>> = {
  mqtt: mqttCases,
  sessions: sessionCases,
  kafka: kafkaCases,
  amqp: amqpCases,
  rocketmq: rocketMqCases,
  crossing: crossingCases,
  access: accessCases,
  schemas: schemaCases,
  rules: ruleCases,
  connectors: connectorCases,
  storage: storageCases,
  admin: adminCases,
  libraries: libraryCases,
  cluster: clusterCases
}

export interface Row extends Case {
  readonly name: string
  readonly subject: string
}

export const rows: ReadonlyArray<Row> = Object.entries(casesBySubject).flatMap(([subject, cases]) =>
  Object.entries(cases).map(([name, one]) => ({ ...one, name, subject }))
)

export const controlOf = ({ control }: Case): Row | undefined => rows.find(({ name }) => name === control)

/** A pattern is the name of a case, a glob of such names, or a subject with a slash after it. */
export const rowsMatching = (pattern: string): ReadonlyArray<Row> =>
  rows.filter(({ name, subject }) => pattern === `${subject}/` || matchesGlob(name, pattern))
