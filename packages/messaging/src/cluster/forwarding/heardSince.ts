/**
 * Finds the messages of other groups that have entered the log since the positions in `__peers` were written.
 */
import * as Effect from "effect/Effect"
import type { MessageLog } from "../../log/MessageLog.js"
import { type PeerOrigin, readPeerOrigin } from "./PeerInbox.js"
import type { PeerStore } from "../PeerStore.js"

export const heardSince = (log: MessageLog, store: PeerStore) =>
  Effect.gen(function* () {
    const found: Array<PeerOrigin> = []
    const from = store.heardFrom
    if (from === undefined) {
      store.heardFrom = log.ends()
      return found
    }
    yield* log.originsSince(from, ({ origin }) => {
      const read = readPeerOrigin(origin)
      if (read !== undefined) found.push(read)
    })
    return found
  })
