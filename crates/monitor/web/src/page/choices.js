// Links that change a part of the view, such as the range of a graph.

import { go } from './address.js';
import { element } from './text.js';

/**
 * Returns an address, usually that of this view, with other parameters. An empty one is removed.
 * @param {Record<string, string | undefined>} parameters
 * @param {URL | Location} [base]
 * @returns {URL}
 */
export function withParameters(parameters, base = location) {
    const address = new URL(base);
    for (const [name, value] of Object.entries(parameters)) {
        if (value) {
            address.searchParams.set(name, value);
        } else {
            address.searchParams.delete(name);
        }
    }
    return address;
}

/**
 * Returns a link to a choice. Unlike other links of the page, it does not lead to its top.
 * @param {URL} href
 * @param {string} name
 * @param {boolean} isShown
 * @returns {HTMLElement}
 */
export function choice(href, name, isShown) {
    const created = element('a', { href, ariaCurrent: String(isShown) }, name);
    created.addEventListener('click', (event) => {
        if (!(event.ctrlKey || event.metaKey || event.shiftKey)) {
            event.preventDefault();
            event.stopPropagation();
            go(created.href);
        }
    });
    return created;
}
