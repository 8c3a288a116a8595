/**
 * Whether a view of the admin API makes this call. Only a view signs users in by their tags, so no client ever holds such a token.
 */
import * as Context from "effect/Context"

export class IsViewCall extends Context.Reference("@effectmq/admin/IsViewCall", {
  defaultValue: (): boolean => false
}) {}
