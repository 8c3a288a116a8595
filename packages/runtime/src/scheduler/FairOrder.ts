/**
 * Waiting requests in round-robin order: tenants take turns, addresses take turns within a tenant, and the requests of one address keep their order.
 *
 * Invariant: a tenant or an address is listed only while one of its requests waits.
 */
import { type Link, LinkedList } from "../collections/LinkedList.js"
import { Patience } from "./Patience.js"

/** The waiting requests of one tenant, or of one address in a tenant. */
class Group<Member> {
  readonly members = new LinkedList<Member>()
  size = 0
  link: Link<this> | undefined

  constructor(readonly name: string) {}

  moveToEndOf(list: LinkedList<this>): void {
    if (this.link !== undefined) list.remove(this.link)
    this.link = list.push(this)
  }
}

class TenantGroup<A> extends Group<Group<A>> {
  readonly groupsByAddress = new Map<string, Group<A>>()
  patience: Patience | undefined = undefined

  excess(addressName: string): A | undefined {
    const own = this.groupsByAddress.get(addressName) ?? new Group<A>("")
    return largestOf(this.groupsByAddress.values(), own).members.last?.value
  }
}

const largestOf = <G extends { readonly size: number }>(groups: Iterable<G>, preferred: G): G => {
  let largest = preferred
  for (const group of groups) if (group.size > largest.size) largest = group
  return largest
}

export class FairOrder<A> {
  size = 0
  private readonly tenants = new LinkedList<TenantGroup<A>>()
  private readonly groupsByTenant = new Map<string, TenantGroup<A>>()

  /** Returns a function that removes the request. Call it at most once. */
  add(tenantName: string, addressName: string, request: A): () => void {
    const tenant = this.groupsByTenant.get(tenantName) ?? new TenantGroup<A>(tenantName)
    const address = tenant.groupsByAddress.get(addressName) ?? new Group<A>(addressName)
    if (tenant.size++ === 0) {
      this.groupsByTenant.set(tenantName, tenant)
      tenant.moveToEndOf(this.tenants)
    }
    if (address.size++ === 0) {
      tenant.groupsByAddress.set(addressName, address)
      address.moveToEndOf(tenant.members)
    }
    this.size++
    const link = address.members.push(request)
    return () => {
      address.members.remove(link)
      this.size--
      if (--address.size === 0 && address.link !== undefined) {
        tenant.groupsByAddress.delete(addressName)
        tenant.members.remove(address.link)
      }
      if (--tenant.size === 0 && tenant.link !== undefined) {
        this.groupsByTenant.delete(tenantName)
        this.tenants.remove(tenant.link)
      }
    }
  }

  /** The request whose turn it is, among the tenants that may run one. Its tenant and its address move to the end. The caller removes it. */
  next(mayRun: (tenant: string) => boolean): A | undefined {
    let link = this.tenants.first
    while (link !== undefined && !mayRun(link.value.name)) link = link.next
    const address = link?.value.members.first?.value
    if (link === undefined || address === undefined) return undefined
    address.moveToEndOf(link.value.members)
    link.value.moveToEndOf(this.tenants)
    return address.members.first?.value
  }

  /** Each tenant has its own, which is forgotten when none of its requests waits. */
  patienceOf(tenantName: string): Patience | undefined {
    const tenant = this.groupsByTenant.get(tenantName)
    return tenant && (tenant.patience ??= new Patience())
  }

  /** The newest request of the tenant's largest address, if more requests wait than its clients have patience for. */
  hopeless(tenantName: string, addressName: string): A | undefined {
    const tenant = this.groupsByTenant.get(tenantName)
    return tenant?.patience !== undefined && tenant.size > tenant.patience.waitingMax ? tenant.excess(addressName) : undefined
  }

  /** The newest request of the largest address in the largest tenant. Among groups of equal size, those that are named here are chosen. */
  excess(tenantName: string, addressName: string): A | undefined {
    const own = this.groupsByTenant.get(tenantName) ?? new TenantGroup<A>("")
    return largestOf(this.groupsByTenant.values(), own).excess(addressName)
  }
}
