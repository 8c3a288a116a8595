/**
 * What a reconciler asks to be done. Every step may be done twice.
 */
import type { RouteName } from "@effectmq/schemas/admin/AdminRoutes"
import type { Method } from "@effectmq/schemas/admin/Route"
import { type AnyInput, requestLineOf, type RouteInput } from "@effectmq/schemas/admin/RouteCall"
import type { KubeObject, Strings } from "./Objects.js"

export interface AdminRequest {
  readonly method: Method
  /** Below `/api/v1`. */
  readonly path: string
  readonly body?: object
  /** 404 counts as done. */
  readonly mayBeMissing?: boolean
}

type Input<Name extends RouteName> = RouteInput<Name> & Pick<AdminRequest, "mayBeMissing">

export const adminRequest = <Name extends RouteName>(route: Name, input: Input<Name>): AdminRequest => {
  const { params, query, ...rest } = input as AnyInput & Pick<AdminRequest, "body" | "mayBeMissing">
  return { ...requestLineOf(route, { params, query }), ...rest }
}

export type Step =
  | { readonly _tag: "Apply"; readonly object: KubeObject }
  /** Creates it, or replaces it if it still has `resourceVersion`. */
  | { readonly _tag: "Save"; readonly object: KubeObject; readonly resourceVersion: string | undefined }
  /** Only the object that was seen, not a successor of the same name. */
  | { readonly _tag: "Delete"; readonly object: KubeObject }
  /** Creates a Secret with random values under `keys`. */
  | { readonly _tag: "Generate"; readonly object: KubeObject; readonly keys: ReadonlyArray<string>; readonly given?: Strings }
  | { readonly _tag: "Finalizers"; readonly finalizers: ReadonlyArray<string> }
  | { readonly _tag: "Call"; readonly request: AdminRequest }
  | { readonly _tag: "Event"; readonly type: "Normal" | "Warning"; readonly reason: string; readonly message: string }

export const apply = (object: KubeObject): Step => ({ _tag: "Apply", object })
export const remove = (object: KubeObject): Step => ({ _tag: "Delete", object })
export const call = <Name extends RouteName>(route: Name, input: Input<Name>): Step => ({
  _tag: "Call",
  request: adminRequest(route, input)
})
export const event = (reason: string, message: string, type: "Normal" | "Warning" = "Normal"): Step => ({
  _tag: "Event",
  type,
  reason,
  message
})
