/**
 * Draws a Mermaid diagram in the browser, and shows its text until then. Mermaid is large, so only a page with a diagram loads it.
 */
import mermaidUrl from "mermaid/dist/mermaid.min.js?url"
import { h, onMounted, ref, useId } from "vue"

let loading

const loadMermaid = () =>
  new Promise((onload, onerror) => {
    document.head.append(Object.assign(document.createElement("script"), { src: mermaidUrl, onload, onerror }))
  })

export const Diagram = {
  props: ["text"],
  setup(props) {
    const [id, text, svg] = [useId(), decodeURIComponent(props.text), ref()]
    onMounted(async () => {
      await (loading ??= loadMermaid())
      svg.value = (await globalThis.mermaid.render(`diagram-${id}`, text)).svg
    })
    return () =>
      svg.value === undefined ? h("pre", { class: "diagram" }, text) : h("div", { class: "diagram", innerHTML: svg.value })
  }
}
