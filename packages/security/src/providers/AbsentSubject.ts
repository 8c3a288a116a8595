/**
 * The subject of a check that runs while its client is away, such as for a binding or a delayed message.
 */
import type { Subject } from "../Authorizer.js"

export interface AbsentSubject extends Subject {
  /** The question is one that the client's token or login service has never answered, so only an ACL rule can allow it in their place. */
  readonly isUnjudged?: boolean
}
