// How many hosts of an incident's groups serve now.

import { addressOf } from './address.js';
import { element, number } from './text.js';

/** @typedef {{ group: string, hosts: number, serving: number, drained: number, undecided: number }} GroupServing */

/** The most groups that the monitor describes. */
const LISTED = 5;

/**
 * Returns a line for each group, such as `2 of 6 hosts in web serve now, and 2 are drained.`
 * @param {GroupServing[]} serving
 * @returns {HTMLElement}
 */
export function servingList(serving) {
    const more = serving.length === LISTED ? [element('li', { className: 'note' }, `At most ${LISTED} groups are listed, the worst first.`)] : [];
    return element('ul', { className: 'serving', hidden: serving.length === 0 }, ...serving.map(line), ...more);
}

/**
 * @param {GroupServing} counts
 * @returns {HTMLElement}
 */
function line({ group, hosts, serving, drained, undecided }) {
    const link = element('a', { href: addressOf(/** @type {any} */ ({ group })) }, group);
    const fraction = element('b', {}, `${number(serving)} of ${number(hosts)} ${hosts === 1 ? 'host' : 'hosts'}`);
    const drains = `${drained === 0 ? 'none' : number(drained)} ${drained > 1 ? 'are' : 'is'} drained`;
    const unknown = undecided > 0 ? ` There is no verdict on ${number(undecided)}.` : '';
    return element('li', {}, fraction, ' in ', link, ` ${serving === 1 ? 'serves' : 'serve'} now, and ${drains}.${unknown}`);
}
