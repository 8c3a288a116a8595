/**
 * Keeps the keyboard's focus where the user works. A browser moves it to the top of the page when the focused element is removed.
 */
const controls = ":is(input, select, textarea, button, a[href], summary):not(:disabled, [readonly])"

/** The element that had the focus last, followed by its ancestors at that time. */
let trail: ReadonlyArray<EventTarget> = []

/** The button that has just asked for a form. */
let opener: HTMLElement | undefined

const openersByForm = new WeakMap<EventTarget, HTMLElement>()

/** Gives the focus to the next form that appears, and back to the button when that form is closed. */
export const focusNextForm = (button: HTMLElement): void => {
  opener = button
}

const firstControlOf = (element: Element) =>
  [...element.querySelectorAll<HTMLElement>(controls)].find((control) => control.checkVisibility())

const enterForm = (button: HTMLElement, changes: ReadonlyArray<MutationRecord>): void => {
  opener = undefined
  const added = changes.flatMap(({ addedNodes }) => [...addedNodes]).filter((node) => node instanceof Element)
  const form = added.map((element) => (element.matches("form") ? element : element.querySelector("form"))).find(Boolean)
  if (!form) return
  openersByForm.set(form, button)
  firstControlOf(form)?.focus()
}

const recover = (): void => {
  const [lost] = trail
  if (document.activeElement !== document.body || !(lost instanceof Element) || lost.isConnected) return
  const successors = trail.map((part) => {
    if (!(part instanceof HTMLElement)) return undefined
    if (!part.isConnected) return openersByForm.get(part)
    // The row is gone, and the buttons of another row must not take its place.
    return part.matches("tbody") ? part.closest<HTMLElement>("[tabindex]") : firstControlOf(part)
  })
  successors.find((element) => element?.isConnected)?.focus({ preventScroll: true })
}

export const keepFocus = (root: HTMLElement): void => {
  root.addEventListener("focusin", (event) => {
    if (event.target instanceof Element && event.target.closest("dialog") === null) trail = event.composedPath()
  })
  new MutationObserver((changes) => {
    if (opener !== undefined) enterForm(opener, changes)
    if (root.querySelector("dialog[open]") === null) recover()
  }).observe(root, { subtree: true, childList: true, attributeFilter: ["open"] })
}
