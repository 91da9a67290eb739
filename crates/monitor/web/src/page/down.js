// The first line of the front screen: how many hosts are down now, and which.

import { addressOf } from './address.js';
import { DOWN, shownState } from './states.js';
import { element, hostName, number, update } from './text.js';

/** @typedef {{ group: string, target: string, state: string, behind: boolean, maintenance: ?string }} Host */

/** How many hosts are named. */
const NAMED = 10;

/** The hosts behind a dead parent come last, because they are no fault of their own. */
const ORDER = ['dead', 'zombie', 'down'];

/** The kinds of incidents whose hosts are down. */
const OUTAGES = ['down', 'zombie', 'service'];

const line = /** @type {HTMLElement} */ (document.querySelector('#down'));

/**
 * Shows the line, unless the first incident has all these hosts. Its headline would otherwise pass for the whole outage.
 * @param {{ down: number, hosts: Uint8Array }[]} parts The groups or zones of the view; none if it is filtered.
 * @param {Host[]} listed Some hosts of the view.
 * @param {import('./incidents.js').Incident} [first]
 */
export function showDown(parts, listed, first) {
    const down = parts.reduce((sum, part) => sum + part.down, 0);
    const all = parts.reduce((sum, part) => sum + part.hosts.length, 0);
    const told = first && OUTAGES.includes(first.kind) ? first.affected : 0;
    /** @type {(host: Host) => number} */
    const rank = (host) => ORDER.indexOf(shownState(host));
    const hosts = listed.filter((host) => host.maintenance === null && DOWN.includes(shownState(host)));
    const named = hosts.sort((one, other) => rank(one) - rank(other)).slice(0, Math.min(NAMED, down));
    const signature = JSON.stringify([down, all, named.map(({ group, target }) => [group, target])]);
    update(line, down > told ? [[signature, () => sentence(down, all, named)]] : []);
}

/**
 * @param {number} down
 * @param {number} all
 * @param {Host[]} named
 * @returns {HTMLElement}
 */
function sentence(down, all, named) {
    const links = named.flatMap(({ group, target }, at) => {
        const ambiguous = named.some((other) => other.target === target && other.group !== group);
        return [at === 0 ? ': ' : ', ', element('a', { href: addressOf(/** @type {any} */ ({ group, target })) }, hostName({ group, target, ambiguous }))];
    });
    const more = named.length > 0 && down > named.length ? ` and ${number(down - named.length)} more` : '';
    return element('span', {}, element('b', {}, `${number(down)} of ${number(all)} ${all === 1 ? 'host' : 'hosts'} down now`), ...links, more);
}
