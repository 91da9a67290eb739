// Arranges the map by the labels of the topology, such as site and rack.

import { addressOf, selectorOf } from './address.js';
import { ask } from './api.js';
import { Group } from './fleet.js';
import { element, update } from './text.js';

const choices = document.querySelector('#arrangement');

/**
 * Returns whether the map shows zones in place of groups.
 * @param {{ by: string, group: string }} view
 * @returns {boolean}
 */
export function isByZone({ by, group }) {
    return Boolean(by) && !group;
}

/**
 * Asks for the zones of a view, each with the selector of its hosts; `null` if it shows groups.
 * @param {{ by: string, group: string }} view
 * @returns {Promise<?Group[]>}
 */
export async function askZones(view) {
    if (!isByZone(view)) {
        return null;
    }
    const { levels, zones } = await ask('zones', { by: view.by });
    return zones.map(({ values, states }) => {
        const zone = new Group({ group: values.filter(Boolean).join(' ') || 'no label', states });
        return Object.assign(zone, { selector: values.map((value, at) => selectorOf(levels[at], value)).join() });
    });
}

/**
 * Offers the arrangements, if there is a topology.
 * @param {string[]} topology
 * @param {{ by: string, group: string }} view
 */
export function showArrangements(topology, view) {
    const link = (by) => {
        const href = addressOf({ ...view, by, group: by ? '' : view.group });
        return element('a', { href, ariaCurrent: String(by === (isByZone(view) ? view.by : '')) }, `by ${by || 'group'}`);
    };
    const levels = topology.length > 0 ? ['', ...topology] : [];
    update(
        choices,
        levels.map((by) => [[by, location].join(), () => link(by)]),
    );
}
