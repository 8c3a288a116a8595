/**
 * The member `onChange` of a user's own part, guarded against a failure when the broker begins or stops to listen.
 */
import type { PartGuard } from "../guards/PartGuard.js"
import type { FollowRights } from "../core/RightsChange.js"

const ignore = () => {}

export const guardedOnChange = (
  part: { readonly onChange?: FollowRights },
  guard: PartGuard
): { readonly onChange: FollowRights } => ({
  onChange: guard.around(
    "onChange",
    (listener: Parameters<FollowRights>[0]) => guard.around("onChange", part.onChange?.(listener) ?? ignore, ignore),
    () => ignore
  )
})
