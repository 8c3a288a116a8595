/** Programs may still import these names as `core/LargeMap`. */
export { LargeMap, partSizeMax } from "@effectmq/schemas/LargeMap"
