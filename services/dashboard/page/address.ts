/**
 * The browser's address holds everything that selects what the page shows: `/?tenant=acme#/topics/orders?contains=text`.
 * The tenant stands before the `#`, so that every link to `#/...` keeps it, also in a new tab.
 */
import { computed, signal } from "@preact/signals"

/** A text that cannot be decoded is taken as it is. */
const decoded = (text: string): string => {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

const read = () => {
  const [place = "", ...query] = location.hash.replace(/^#\/?/, "").split("?")
  const [path = "", ...item] = place.split("/")
  return {
    tenant: new URLSearchParams(location.search).get("tenant") || undefined,
    place,
    path,
    /** The name behind the path, such as a client id. */
    item: decoded(item.join("/")),
    filters: new URLSearchParams(query.join("?"))
  }
}

export const address = signal(read())

const follow = () => {
  address.value = read()
}
addEventListener("hashchange", follow)
addEventListener("popstate", follow)

export const tenant = computed(() => address.value.tenant ?? "default")

/** Changes when the user goes to another page, object or tenant, but not with a filter. */
export const pageKey = computed(() => JSON.stringify([tenant.value, address.value.path, address.value.item]))

/** Changes the address without adding a step for the browser's Back. */
export const replaceAddress = (url: string): void => {
  history.replaceState(null, "", url)
  follow()
}

/** The address of a page in a tenant, by default of the current one. */
export const inTenant = (name: string, place = address.value.place): string =>
  `${location.pathname}${name === "default" ? "" : `?${new URLSearchParams({ tenant: name })}`}#/${place}`

export const switchTenant = (name: string): void => {
  history.pushState(null, "", inTenant(name))
  follow()
}

/** Like `useState`, for a filter that survives a reload and can be shared as a link. Each filter of a page needs its own name. */
export const useFilter = (name: string, fallback = ""): readonly [string, (value: string) => void] => [
  address.value.filters.get(name) ?? fallback,
  (value) => {
    const { filters, place } = read()
    if (value === fallback) filters.delete(name)
    else filters.set(name, value)
    replaceAddress(`#/${place}${filters.size === 0 ? "" : `?${filters}`}`)
  }
]

/** A filter with a fixed set of values. The first one is the default. */
export const useChoice = <A extends string>(name: string, choices: readonly [A, ...ReadonlyArray<A>]) => {
  const [value, set] = useFilter(name, choices[0])
  return [choices.find((choice) => choice === value) ?? choices[0], set] as const
}

/** A filter that is on or off. */
export const useSwitch = (name: string) => {
  const [value, set] = useFilter(name)
  return [value === "true", (isOn: boolean) => set(isOn ? "true" : "")] as const
}
