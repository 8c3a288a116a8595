/**
 * The names that release 0.6.0 exported from `cluster/`. The exports map leads the old paths here.
 */
export { ForwardQueue as LiveQueue } from "./ForwardQueue.js"
export { Forwarder as PeerSpace, messageBytesMax } from "./Forwarder.js"
export { InboundLink as PeerHost } from "./InboundLink.js"
export type { KnownGroup as KnownNode } from "./KnownGroup.js"
export { OutboundLink as PeerCall } from "./OutboundLink.js"
export { type IncomingLink, PeerCounters, PeerGroup as PeerNode, type TenantMessages, type TenantRetained } from "./PeerGroup.js"
export { PeerGroups as Peers } from "./PeerGroups.js"
export type { OutgoingLink, PeerGroupsParts as PeersParts } from "./PeerGroupsParts.js"
export * from "./PeerInbox.js"
export * from "./PeerLinks.js"
export * from "./PeerMessages.js"
export {
  decodeMessage as decodeWord,
  encodeMessage as encodeWord,
  isJsonMessage as isWord,
  type NamedTenant as TenantWord,
  type PeerMessage as PeerWord
} from "./PeerMessages.js"
export { type PeerMatch, PeerRoute } from "./PeerRoute.js"
export * from "./PeerStore.js"
export { PeerWills, type WillChange } from "./PeerWills.js"
export * from "./RetainedCopy.js"
export { type GroupMembersElsewhere as GroupNode, SharedChoice as GroupMatch, type Turns as GroupTurns } from "./SharedChoice.js"
export { type TenantHost as TenantNodes, TenantPeers } from "./TenantPeers.js"
