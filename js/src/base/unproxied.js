// @ts-check
// Keeps frameworks from wrapping this package's objects in a `Proxy`, through which their private fields cannot be read.

/**
 * Gives the instances a tag, as the platform's own objects have. Vue's `reactive` leaves such objects as they are.
 * @param {{ prototype: object }} type
 * @param {string} name A minifier renames the class.
 */
export function keepUnproxied({ prototype }, name) {
  Object.defineProperty(prototype, Symbol.toStringTag, { value: name, configurable: true, writable: true });
}
