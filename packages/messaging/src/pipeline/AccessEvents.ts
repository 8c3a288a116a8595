/**
 * Passes the verdicts on MQTT clients to the rules that read them: logins, CONNACKs and checks of rights, under the names that EMQX gives them.
 *
 * They belong to the node and not to a tenant's space, because a client that is refused never reaches one.
 */
export type AccessEventName = "client.connack" | "client.check_authn_complete" | "client.check_authz_complete"

export type AccessEventFields = Readonly<Record<string, unknown>>

export class AccessEvents {
  /** False while no rule of any tenant reads such events. */
  isRead = false
  private readonly readersByKey = new Map<string, (fields: AccessEventFields) => void>()

  /** The reader is called in the middle of handling a packet, so it may only take note. Undefined removes it. */
  setReader(tenant: string, event: AccessEventName, reader: ((fields: AccessEventFields) => void) | undefined): void {
    if (reader === undefined) this.readersByKey.delete(`${event}/${tenant}`)
    else this.readersByKey.set(`${event}/${tenant}`, reader)
    this.isRead = this.readersByKey.size > 0
  }

  readerOf(tenant: string, event: AccessEventName): ((fields: AccessEventFields) => void) | undefined {
    return this.isRead ? this.readersByKey.get(`${event}/${tenant}`) : undefined
  }
}
