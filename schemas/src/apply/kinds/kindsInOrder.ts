/**
 * The kinds of objects in a tenant. Each needs only earlier ones, so objects are created in this order and removed in the opposite one.
 * The ACL and the grants precede the users, so that a user exists only while its denials do.
 */
import type { Kind } from "../Kind.js"
import { acl, aclDefault } from "./acl.js"
import { bindings, exchanges, policies, queues } from "./amqp.js"
import { authorities } from "./authorities.js"
import { connectors, rules } from "./jobs.js"
import { schemaBindings, schemas } from "./registry.js"
import { grants, roles } from "./roles.js"
import { topics } from "./topics.js"
import { users } from "./users.js"

export const kindsInOrder: ReadonlyArray<Kind> = [
  roles,
  acl,
  aclDefault,
  grants,
  authorities,
  users,
  topics,
  exchanges,
  queues,
  bindings,
  policies,
  schemas,
  schemaBindings,
  connectors,
  rules
]
