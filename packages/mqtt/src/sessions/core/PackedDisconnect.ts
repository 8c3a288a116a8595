/**
 * The end of a client's connection as one short string, because each of a million offline sessions has one. Session headers store the same text:
 *
 *     atMs in base 36 | space | index of the reason | space | address | space | detail
 */
import { ownPrefix } from "@effectmq/runtime/memory/OwnCopies"
import { type Disconnect, DisconnectReason } from "@effectmq/schemas/admin/Sessions"

export type PackedDisconnect = string

const detailLengthMax = 200

/** `join` makes a flat string, which takes less memory than a concatenation. */
export const packDisconnect = (atMs: number, address: string, reason: Disconnect["reason"], detail = ""): PackedDisconnect =>
  [Math.floor(atMs).toString(36), DisconnectReason.literals.indexOf(reason), address, ownPrefix(detail, detailLengthMax)].join(
    " "
  )

/** A reason of a later release reads as a lost connection. */
export const unpackDisconnect = (packed: PackedDisconnect): Disconnect => {
  const [time, index, address, ...words] = packed.split(" ")
  const reason = DisconnectReason.literals[Number(index)] ?? "connection-lost"
  return { atMs: Number.parseInt(time, 36), address, reason, detail: words.join(" ") }
}
