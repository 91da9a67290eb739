// Arranges the map by the labels of the topology, such as site and rack.

import { addressOf, selectorOf } from './address.js';
import { ask } from './api.js';
import { Group } from './fleet.js';
import { element, update } from './text.js';

const choices = document.querySelector('#arrangement');

/** The value of `by` for the map by groups. */
const GROUPS = 'groups';

let topology = [];

/**
 * Sets the labels of the monitor's topology, from coarse to fine.
 * @param {string[]} labels
 */
export function setTopology(labels) {
    topology = labels;
}

/**
 * Returns what the map is arranged by: the finest label of the topology, unless the view chooses.
 * @param {{ by: string, group: string }} view
 * @returns {string}
 */
export function arrangement({ by, group }) {
    return group || topology.length === 0 ? GROUPS : by || topology.at(-1);
}

/**
 * Returns whether the map shows zones in place of groups.
 * @param {{ by: string, group: string }} view
 * @returns {boolean}
 */
export function isByZone(view) {
    return arrangement(view) !== GROUPS;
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
    const { levels, zones } = await ask('zones', { by: arrangement(view), behind: true });
    return zones.map(({ values, states }) => {
        const zone = new Group({ group: values.filter(Boolean).join(' ') || 'no label', states });
        return Object.assign(zone, { selector: values.map((value, at) => selectorOf(levels[at], value)).join() });
    });
}

/**
 * Offers the arrangements, if there is a topology.
 * @param {{ by: string, group: string }} view
 */
export function showArrangements(view) {
    const link = (by) => {
        const href = addressOf({ ...view, by, group: by === GROUPS ? view.group : '' });
        return element('a', { href, ariaCurrent: String(by === arrangement(view)) }, `by ${by === GROUPS ? 'group' : by}`);
    };
    const levels = topology.length > 0 ? [GROUPS, ...topology] : [];
    update(
        choices,
        levels.map((by) => [[by, location].join(), () => link(by)]),
    );
}
