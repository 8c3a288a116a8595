/**
 * Finds the position for an ACL rule that moves beside another one. If no position is free there, the following rules make room.
 *
 * The rules in `shifted` are stored first, in their order. The other rules then keep their order after every step, and the moving rule only
 * approaches its new place. So each request is decided as before the move or as after it, even if the move is interrupted.
 */
import { positionFor } from "@effectmq/metadata/core/deciders/decideAccess"
import type { MoveAclBody } from "@effectmq/schemas/admin/Acl"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import * as Result from "effect/Result"
import { type AdminError, badRequest, notFound } from "../http/AdminRequest.js"

/** Each is one change of the metadata. */
const shiftedMax = 1000

export interface Placement {
  readonly position: number
  readonly shifted: ReadonlyArray<AclRule>
}

export const placeRule = (
  rules: ReadonlyArray<AclRule>,
  id: string | undefined,
  { after, before }: MoveAclBody
): Result.Result<Placement, AdminError> => {
  if ((before === undefined) === (after === undefined)) return Result.fail(badRequest("expected either before or after"))
  const others = rules.filter((rule) => rule.id !== id)
  const neighbour = others.findIndex((rule) => rule.id === (before ?? after))
  if (neighbour < 0) return Result.fail(notFound(`there is no other rule ${before ?? after}`))
  const at = before === undefined ? neighbour + 1 : neighbour
  if (at === 0 || at === others.length)
    return Result.succeed({ position: positionFor(others, undefined, at === 0 ? "first" : "last"), shifted: [] })
  const [lower, upper] = [others[at - 1].position, others[at].position]
  const position = Math.max(lower + 1, Math.floor((lower + upper) / 2))
  const shifted: Array<AclRule> = []
  for (const rule of others.slice(at)) {
    const next = position + shifted.length + 1
    if (rule.position >= next) break
    if (shifted.push({ ...rule, position: next }) > shiftedMax)
      return Result.fail(badRequest(`more than ${shiftedMax} rules would have to make room: give them positions with gaps`))
  }
  return Result.succeed({ position, shifted: shifted.reverse() })
}
