// What the text of the search means for hosts: a selector, a network, or a part of a name or of a label's value.

import { ask } from './api.js';

/** @typedef {{ group: string, target: string, labels: Record<string, string> } & Record<string, any>} Host */

/** @type {Record<string, string>} The field of a host by which each order sorts. */
const FIELDS = { rtt: 'rtt_seconds', jitter: 'jitter_seconds', loss: 'loss' };

/**
 * Returns the selector for a text such as `rack=r7` or `10.1.0.0/16`; `null` for other texts.
 * @param {string} text
 * @returns {?string}
 */
export function selectorIn(text) {
    if (/^(\d+(\.\d+){3}|[\da-f]*:[\da-f]*:[\da-f:.]*)\/\d+$/i.test(text)) {
        return `network=${text}`;
    }
    return /^[A-Za-z_]\w*(!?=|!~)./.test(text) ? text : null;
}

/**
 * Returns the selector of a search within that of its view; `null` if the text is no selector.
 * @param {{ label: string, text: string }} view
 * @returns {?string}
 */
export function searchedSelector({ label, text }) {
    const selector = selectorIn(text);
    return selector && [label, selector].filter(Boolean).join();
}

/**
 * Asks for the hosts that a search finds. Those that it finds by name come first, because `1` is in most labels.
 * @param {{ label: string, text: string, order: string }} parameters Those of `/api/v1/targets`.
 * @returns {Promise<{ targets: Host[], next: ?string }>}
 */
export async function searchHosts(parameters) {
    if (!parameters.text) {
        return ask('targets', parameters);
    }
    const label = searchedSelector(parameters);
    const [byName, byLabel] = await Promise.all([
        ask('targets', parameters),
        ask('targets', { ...parameters, text: '', ...(label ? { label } : { label_text: parameters.text }) }),
    ]);
    /** @type {Host[]} */
    const all = [...byName.targets, ...byLabel.targets];
    const targets = [...new Map(all.map((host) => [JSON.stringify([host.group, host.target]), host])).values()];
    const field = FIELDS[parameters.order];
    if (field) {
        targets.sort((one, other) => (other[field] ?? -1) - (one[field] ?? -1));
    }
    return { ...byName, targets, next: byName.next ?? byLabel.next };
}
