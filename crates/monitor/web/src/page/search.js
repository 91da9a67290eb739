// What the text of the search means: a selector, a part of a name, or a part of a label's value.

import { ask } from './api.js';

/**
 * Returns the selector of a search such as `rack=r7` within that of its view; `null` for other texts.
 * @param {{ label: string, text: string }} view
 * @returns {?string}
 */
export function searchedSelector({ label, text }) {
    return /^[A-Za-z_]\w*(!?=|!~)./.test(text) ? [label, text].filter(Boolean).join() : null;
}

/**
 * Asks for the hosts that a search finds. Labels count only if no name matches, because `1` is in most of them.
 * @param {{ label: string, text: string }} parameters Those of `/api/v1/targets`.
 * @returns {Promise<{ targets: object[] }>}
 */
export async function searchHosts(parameters) {
    const byName = await ask('targets', parameters);
    if (!parameters.text || byName.targets.length > 0) {
        return byName;
    }
    const label = searchedSelector(parameters);
    return ask('targets', { ...parameters, text: '', ...(label ? { label } : { label_text: parameters.text }) });
}
