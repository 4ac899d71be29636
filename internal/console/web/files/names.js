// The names of destinations, as users type them and as the API writes them.

import { to } from "./dom.js";

/** @typedef {{kind: string, name: string}} Destination */

/**
 * Reads a name as the API does. A prefix such as topic:// or /topic/ overrides the kind.
 * @param {string} kind
 * @param {string} text
 * @returns {Destination}
 */
export function typedDestination(kind, text) {
  const [, asURL, asPath, name] = text.trim().match(/^(?:(queue|topic):\/\/|\/(queue|topic)\/)?(.*)$/s) ?? [];
  return { kind: asURL ?? asPath ?? kind, name };
}

/** @param {Destination} d */
export const destinationLink = ({ kind, name }) => ({ label: `Open the ${kind}`, href: to([kind + "s", name]) });
