/**
 * For each shared subscription with members in several shard groups, the group that was chosen for a message. The key is `groupKey`.
 */
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import * as PeerMessages from "@effectmq/schemas/rpc/PeerMessages"
import { interned } from "../collections/interned.js"

export type SharedChoices = Readonly<Record<string, number>>

/** Present if the publisher's group did not know all subscriptions. Those that the choices do not name take the message too. */
export const unknownSubscriptions = "*"

const textByChoices = new WeakMap<SharedChoices, string>()

export const parseChoices = interned((text): SharedChoices => {
  const choices = parseChecked(PeerMessages.SharedChoices, text)
  textByChoices.set(choices, text)
  return choices
})

export const textOfChoices = (choices: SharedChoices): string => textByChoices.get(choices) ?? JSON.stringify(choices)
