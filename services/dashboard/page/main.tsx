/**
 * The page of an operator: a list of places on the left, one of them on the right. The address after `#` says which.
 */
import { render } from "preact"
import { useEffect, useRef, useState } from "preact/hooks"
import { address, pageKey } from "./address.js"
import { signInWanted, warnings } from "./api.js"
import { keepFocus } from "./focus.js"
import { gapsByPath, silence } from "./live.js"
import { Asked } from "./ask.js"
import { finding, places, type Route, unlisted } from "./places.js"
import { Needs } from "./rights.js"
import { SignedInAs, SignIn, useCaller } from "./signIn.js"
import { finishSignOn } from "./signOn.js"
import { InKnownTenant, namedTenant, TenantChoice } from "./tenancy.js"
import { short, visible } from "./text.js"
import { Notice } from "./ui.js"
import { WhenLoaded } from "./WhenLoaded.js"

const icon = new URL("./icon.svg", import.meta.url).href

/** Leads to whatever has that in its name. */
const FindField = ({ sought }: { readonly sought: string }) => (
  <search>
    <form
      onSubmit={(event) => {
        event.preventDefault()
        const text = String(new FormData(event.currentTarget).get("text") ?? "").trim()
        if (text !== "") location.hash = `#/${finding.path}/${encodeURIComponent(text)}`
      }}
    >
      <input
        name="text"
        type="search"
        aria-label="Search by name"
        placeholder="Search by name"
        autocomplete="off"
        key={sought}
        defaultValue={sought}
      />
    </form>
  </search>
)

const App = () => {
  const [isOpen, setOpen] = useState(false)
  const heading = useRef<HTMLHeadingElement>(null)
  const { item, path } = address.value
  const who = useCaller()
  const isOffered = ({ isOfCluster }: Route) => who?.tenant === undefined || isOfCluster !== true
  const all = [...places.flatMap((group) => group.places), ...unlisted].filter(isOffered)
  const {
    title: inMenu,
    heading: title = inMenu,
    page: Page,
    changes = "operator",
    isOfCluster = false,
    showsAllTenants = false
  } = all.find((place) => place.path === path) ?? all[0]!
  const tenant = isOfCluster || showsAllTenants ? undefined : namedTenant()
  const isFirst = useRef(true)
  useEffect(() => {
    document.title = [title, tenant, "EffectMQ"].filter(Boolean).join(" · ")
  }, [title, tenant])
  useEffect(() => {
    setOpen(false)
    // Who hears the page hears where it leads.
    if (!isFirst.current) heading.current?.focus()
    isFirst.current = false
  }, [title, item])
  if (signInWanted.value) return <SignIn />
  const content = (
    <WhenLoaded key={pageKey.value}>
      <Page item={item} />
    </WhenLoaded>
  )
  return (
    <div class="app">
      <button type="button" class="skip" onClick={() => heading.current?.focus()}>
        Skip to content
      </button>
      <header>
        <a class="brand" href="#/">
          <img src={icon} alt="" width="24" height="24" />
          EffectMQ
        </a>
        <button type="button" class="menu" aria-expanded={isOpen} aria-controls="places" onClick={() => setOpen(!isOpen)}>
          Menu
        </button>
        <nav id="places" aria-label="Main" class={isOpen ? "open" : ""}>
          <TenantChoice />
          <FindField sought={path === finding.path ? item : ""} />
          {places.map(({ group, places: inGroup }) => (
            <ul key={group} aria-label={group}>
              <li class="group" aria-hidden="true">
                {group}
              </li>
              {inGroup.filter(isOffered).map((place) => (
                <li key={place.path}>
                  <a href={`#/${place.path}`} aria-current={place.path === path ? "page" : undefined}>
                    {place.title}
                  </a>
                </li>
              ))}
            </ul>
          ))}
          <SignedInAs caller={who} />
        </nav>
      </header>
      <main class={silence.value === undefined ? "" : "stale"}>
        <h1 ref={heading} tabIndex={-1}>
          {title}
          {tenant === undefined ? null : <span class="quiet"> in the tenant {short(tenant)}</span>}
        </h1>
        {silence.value === undefined ? null : (
          <p class="problem" role="alert">
            {silence.value}
          </p>
        )}
        {[...new Set(gapsByPath.value.values())].map((gap) => (
          <Notice key={gap}>Lists and figures may be incomplete: {visible(gap)}.</Notice>
        ))}
        {warnings.value.map((text) => (
          <Notice key={text}>Warning: {visible(text)}.</Notice>
        ))}
        <Needs by={changes}>{isOfCluster ? content : <InKnownTenant>{content}</InKnownTenant>}</Needs>
      </main>
      <Asked tenant={tenant} />
    </div>
  )
}

void finishSignOn().then(() => {
  const root = document.getElementById("app")!
  keepFocus(root)
  render(<App />, root)
})
