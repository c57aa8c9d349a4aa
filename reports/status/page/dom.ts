/**
 * Updates the document to match a description of its elements. Text is always inserted as text, never as HTML, because
 * users choose the names of topics and groups.
 *
 *     patch(list, names.map((name) => tag("li", { key: name }, name)))
 *
 * An element is kept for as long as it has the same key, or the same position if it has no key. An unchanged value is not
 * written again, so that the focus, selections, animations and screen readers are not disturbed.
 */
import { type Child, type Markup } from "./markup.ts"

export const byId = (id: string): HTMLElement => document.getElementById(id)!

const keys = new WeakMap<Node, string>()
const attributeNames = new WeakMap<Node, ReadonlyArray<string>>()

/** Gives the parent exactly these children. */
export const patch = (parent: Element, children: ReadonlyArray<Child>): void => {
  const unused = new Map(Array.from(parent.childNodes, (node): [string | undefined, Node] => [keys.get(node), node]))
  const nodes = children.flatMap((child, index) => {
    if (child === false || child === "") return []
    const key = typeof child === "string" ? String(index) : `${child.name} ${String(child.attributes["key"] ?? index)}`
    const node = unused.get(key) ?? create(parent, child)
    unused.delete(key)
    keys.set(node, key)
    if (typeof child !== "string") update(node as Element, child)
    else if (node.textContent !== child) node.textContent = child
    return node
  })
  for (const node of Array.from(parent.childNodes)) if (!nodes.includes(node)) node.remove()
  for (const [index, node] of nodes.entries()) {
    // An element is moved only if necessary, because moving it removes its focus.
    if (parent.childNodes[index] !== node) parent.insertBefore(node, parent.childNodes[index] ?? null)
  }
}

const create = (parent: Element, child: Markup | string): Node =>
  typeof child === "string"
    ? document.createTextNode(child)
    : document.createElementNS(child.name === "svg" ? "http://www.w3.org/2000/svg" : parent.namespaceURI, child.name)

const update = (element: Element, { attributes, children }: Markup): void => {
  for (const name of [...(attributeNames.get(element) ?? []), ...Object.keys(attributes)]) {
    const value = name === "key" ? undefined : attributes[name]
    if (typeof value === "function") Object.assign(element, { [name]: value })
    else if (value === undefined || value === null) element.removeAttribute(name)
    else if (element.getAttribute(name) !== String(value)) element.setAttribute(name, String(value))
  }
  attributeNames.set(element, Object.keys(attributes))
  patch(element, children)
}
