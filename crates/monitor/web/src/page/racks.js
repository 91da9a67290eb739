// The racks in the row of a site, as they are now. They come from the map, and cost no request.

import { addressOf, keepRange } from './address.js';
import { element, number } from './text.js';
import { selectorOfZone } from './zones.js';

/** @typedef {{ labels?: string[][], notUp: number, counts: Record<string, number> }} Zone */
/** @typedef {{ labels: string[][], state: string, trouble: string }} Rack */

/** How many racks a row lists. */
const LISTED = 15;

/** The colours of racks, the worst first. */
const STATES = ['dead', 'overloaded', 'unknown', 'up'];

/** @type {Record<string, string>} The incidents that change no verdict. */
const SYMPTOMS = { loss: 'lossy', slow: 'slow', mtu: 'MTU' };

/**
 * Returns the finest zones of a site, those in trouble first.
 * @param {string[]} site The name and the value of its label.
 * @param {Zone[]} zones
 * @param {import('./incidents.js').Incident[]} incidents
 * @returns {Rack[]}
 */
export function racksOf([name, value], zones, incidents) {
    const here = incidents.filter(({ kind, labels, until }) => kind in SYMPTOMS && !until && labels[name] === value);
    const racks = zones.flatMap(({ labels = [], notUp, counts }) => {
        if (labels.length < 2 || labels[0][1] !== value || !labels.at(-1)?.[1]) {
            return [];
        }
        const down = counts.dead + counts.down;
        // An incident of the whole site has no label of a rack.
        const found = here.filter((one) => one.scope === `${name}=${value}` || labels.every(([level, own]) => one.labels[level] === own));
        const trouble = down ? `${number(down)} down` : notUp ? `${number(notUp)} not up` : symptomOf(found);
        return { labels, trouble, state: down ? 'dead' : trouble ? 'overloaded' : counts.up ? 'up' : 'unknown' };
    });
    return STATES.flatMap((state) => racks.filter((rack) => rack.state === state));
}

/**
 * Returns a word such as `lossy` for a whole rack, or `2 lossy` for some of its hosts.
 * @param {import('./incidents.js').Incident[]} incidents Those in the rack.
 * @returns {string}
 */
function symptomOf(incidents) {
    const shared = incidents.find(({ total }) => total > 1);
    const alike = incidents.filter(({ kind }) => kind === incidents[0].kind);
    return shared ? SYMPTOMS[shared.kind] : alike.length > 0 ? `${alike.length} ${SYMPTOMS[alike[0].kind]}` : '';
}

/**
 * Returns links to the first racks, as children for `update`.
 * @param {Rack[]} racks
 * @param {URL} site The view that has all of them.
 * @returns {[string, () => HTMLElement][]}
 */
export function rackLinks(racks, site) {
    /** @type {[string, () => HTMLElement][]} */
    const links = racks.slice(0, LISTED).map((rack) => [JSON.stringify(rack), () => link(rack)]);
    const more = `${number(racks.length - LISTED)} more`;
    return racks.length > LISTED ? [...links, [more, () => element('a', { href: site }, more)]] : links;
}

/**
 * @param {Rack} rack
 * @returns {HTMLElement}
 */
function link({ labels, state, trouble }) {
    const href = keepRange(addressOf(/** @type {any} */ ({ label: selectorOfZone(labels) })));
    const name = labels.slice(1).map(([, value]) => value).join(' ');
    return element('a', { href, className: `state ${state}`, title: 'Its state now' }, name, trouble ? element('b', {}, ` ${trouble}`) : null);
}
