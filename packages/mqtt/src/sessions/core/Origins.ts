/**
 * An origin tags a message in the log with the QoS 2 publish or the will that it came from, so that a restart does not publish it again.
 * Origins are stored, so their two forms are frozen. The numbers are in base 36.
 *
 * - A QoS 2 publish: `q:incarnation:packetId:use:clientId`
 * - A will: `w:incarnation:connection:clientId`
 */

/** The origin of a QoS 2 message of a persistent session. It is unique to one use of one packet identifier. */
export const originOf = (clientId: string, incarnation: number, packetId: number, use: number): string =>
  `q:${incarnation.toString(36)}:${packetId.toString(36)}:${use.toString(36)}:${clientId}`

/** The origin of the will of one connection of a session. */
export const willOriginOf = (clientId: string, incarnation: number, connection: number): string =>
  `w:${incarnation.toString(36)}:${connection.toString(36)}:${clientId}`

export interface Origin {
  readonly clientId: string
  readonly incarnation: number
  readonly packetId: number
  readonly use: number
}

export interface WillOrigin {
  readonly clientId: string
  readonly incarnation: number
  readonly connection: number
}

/** undefined where the origin is not of a session's packet identifier. */
export const readOrigin = (origin: string): Origin | undefined => {
  const parts = /^q:([0-9a-z]+):([0-9a-z]+):([0-9a-z]+):(.*)$/s.exec(origin)
  if (parts === null) return undefined
  const [, incarnation, packetId, use, clientId] = parts as unknown as [string, string, string, string, string]
  return {
    clientId,
    incarnation: Number.parseInt(incarnation, 36),
    packetId: Number.parseInt(packetId, 36),
    use: Number.parseInt(use, 36)
  }
}

/** undefined where the origin is not of a will. */
export const readWillOrigin = (origin: string): WillOrigin | undefined => {
  const parts = /^w:([0-9a-z]+):([0-9a-z]+):(.*)$/s.exec(origin)
  if (parts === null) return undefined
  const [, incarnation, connection, clientId] = parts as unknown as [string, string, string, string]
  return { clientId, incarnation: Number.parseInt(incarnation, 36), connection: Number.parseInt(connection, 36) }
}
