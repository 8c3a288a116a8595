/**
 * Derives an engine from another. An object spread cannot do that, because it loses the methods and getters of a class.
 */
import type { ShardEngineService } from "./ShardEngine.js"

type Member = keyof ShardEngineService

/** The compiler refuses this table until it lists every member of the port. */
const members = Object.keys({
  backup: true,
  batchBytesMax: true,
  clean: true,
  damage: true,
  definitions: true,
  erasePredecessor: true,
  fenced: true,
  finishStartChecks: true,
  hasTier: true,
  hasTierLeftovers: true,
  isShared: true,
  keys: true,
  list: true,
  mergeBacklog: true,
  name: true,
  open: true,
  prepareBackup: true,
  release: true,
  remove: true,
  repair: true,
  rewrite: true,
  scrub: true,
  sharedTier: true,
  space: true,
  sync: true,
  takeDiscardRequest: true,
  tierFault: true,
  tierWriters: true,
  unsupported: true
} satisfies Record<Member, true>) as ReadonlyArray<Member>

/** Returns an engine with the members of `changes`, and all other members of `engine`. Its properties are read once. */
export function wrapEngine(engine: ShardEngineService, changes: Partial<ShardEngineService>): ShardEngineService
/** `engine` needs no shards of its own if the wrapper provides them. */
export function wrapEngine(
  engine: Omit<ShardEngineService, "open" | "list" | "remove">,
  changes: Partial<ShardEngineService> & Pick<ShardEngineService, "open" | "list" | "remove">
): ShardEngineService
export function wrapEngine(engine: Partial<ShardEngineService>, changes: Partial<ShardEngineService>) {
  const kept = members.flatMap((name) => {
    const member = engine[name]
    return member === undefined ? [] : [[name, typeof member === "function" ? member.bind(engine) : member]]
  })
  // The spread keeps the properties that a user's engine has beyond the port.
  return { ...engine, ...Object.fromEntries(kept), ...changes }
}
