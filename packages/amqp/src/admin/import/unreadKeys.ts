/**
 * The keys of a definitions file that no step of the import reads: those of later releases, of other brokers, and misspelt ones.
 */
import { isObject } from "effect/Predicate"

/** They describe the file or a virtual host, and do nothing on RabbitMQ either. */
const remarks =
  /^(rabbit(mq)?_version|product_(name|version)|rabbitmq_definition_format|original_\w+_name|explanation|description|tags)$/

const isEmpty = (value: unknown): boolean => !value || (typeof value === "object" && Object.keys(value).length === 0)

/** Paths such as `queues.exclusive`: what `file` has and `read`, its decoded form, has not. */
export const unreadKeys = (file: unknown, read: unknown, path = ""): ReadonlyArray<string> => {
  if (file === read) return []
  if (Array.isArray(file) && Array.isArray(read)) return file.flatMap((item, at) => unreadKeys(item, read[at], path))
  if (!isObject(file) || !isObject(read)) return []
  return Object.entries(file).flatMap(([key, value]) => {
    if (Object.hasOwn(read, key)) return unreadKeys(value, read[key], `${path}${key}.`)
    return remarks.test(key) || isEmpty(value) ? [] : [path + key]
  })
}
