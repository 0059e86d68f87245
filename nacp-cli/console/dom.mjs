// @ts-check
// Helpers that build the page and update it without disturbing focus or a text selection.

/**
 * Creates an element. The property `data` sets `data-*` attributes.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Record<string, unknown>} properties
 * @param {(Node | string | undefined | false)[]} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function h(tag, { data, ...properties } = {}, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  Object.assign(element.dataset, data);
  element.append(...children.filter((child) => child !== undefined && child !== false));
  return element;
}

/**
 * @param {Element} element
 * @param {string} text
 */
export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/**
 * Like `replaceChildren`, but leaves the elements that stay attached. A move would take an element's focus and reset what is scrolled
 * in it, so the others are moved around one that has the focus or is open.
 * @param {Element} parent
 * @param {Element[]} children
 */
export function setChildren(parent, children) {
  for (const child of Array.from(parent.children)) if (!children.includes(child)) child.remove();
  children.forEach((child, at) => {
    const mustStay = child.parentNode === parent && (child.contains(document.activeElement) || child.querySelector("[open]"));
    if (mustStay) while (parent.children[at] !== child) parent.children[at].remove();
    else if (parent.children[at] !== child) parent.insertBefore(child, parent.children[at] ?? null);
  });
}

/**
 * Sets the options that follow the first one, and selects `value` even if it is not among them.
 * @param {HTMLSelectElement} select
 * @param {string[]} values
 */
export function setOptions(select, values, value = "") {
  const wanted = [...new Set([value, ...values])].filter(Boolean).sort();
  const [first, ...current] = Array.from(select.options);
  const isSame = wanted.length === current.length && current.every((option, at) => option.value === wanted[at]);
  if (!isSame) select.replaceChildren(first, ...wanted.map((name) => new Option(name, name)));
  if (select.value !== value) select.value = value;
}
