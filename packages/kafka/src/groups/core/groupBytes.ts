/**
 * What the parts of a group take in memory and in its records, about.
 */
import type { MemberProtocol } from "./GroupMessages.js"

/** Of an object with its entry in a map. */
export const entryBytes = 128

export const memberBytes = (memberId: string, clientId: string, protocols: ReadonlyArray<MemberProtocol>): number => {
  // The id begins with the name of a static member.
  let bytes = 2 * (entryBytes + memberId.length) + clientId.length
  for (const { metadata, name } of protocols) bytes += entryBytes + name.length + metadata.length
  return bytes
}
