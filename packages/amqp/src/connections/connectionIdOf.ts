/** The id of a connection in the admin API and in events. One that has come from another process keeps the id that it had there. */
export const connectionIdOf = (nodeId: number, { id }: { readonly id: number | string }, formerId?: string): string =>
  formerId ?? `amqp-${nodeId}-${id}`
