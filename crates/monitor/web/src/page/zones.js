// Arranges the map by the labels of the topology, such as site and rack.

import { addressOf, selectorOf } from './address.js';
import { ask } from './api.js';
import { Group } from './fleet.js';
import { element, update } from './text.js';

const choices = document.querySelector('#arrangement');

/** The value of `by` for the map by groups. */
const GROUPS = 'groups';

/** Sorts racks as 1, 2, 10. */
const NATURAL = new Intl.Collator('en', { numeric: true });

let topology = [];

/**
 * Sets the labels of the monitor's topology, from coarse to fine.
 * @param {string[]} labels
 */
export function setTopology(labels) {
    topology = labels;
}

/**
 * Returns the labels of the topology among these, from coarse to fine.
 * @param {Record<string, string>} labels
 * @returns {string[][]}
 */
export function zoneWith(labels) {
    return topology.filter((name) => labels[name]).map((name) => [name, labels[name]]);
}

/**
 * Returns the selector for the hosts that share a label of a host. A rack's name can repeat in other sites, so a zone gets the wider ones too.
 * @param {string} name
 * @param {Record<string, string>} labels Those of the host.
 * @returns {string}
 */
export function selectorOfLabel(name, labels) {
    const zone = zoneWith(labels);
    const depth = zone.findIndex(([level]) => level === name) + 1;
    return selectorOfZone(depth > 0 ? zone.slice(0, depth) : [[name, labels[name]]]);
}

/**
 * Returns the labels of the zone that the history calls `site=fra,rack=r7`. Values can have commas.
 * @param {string} scope
 * @returns {string[][]}
 */
export function zoneNamed(scope) {
    return scope.split(new RegExp(`,(?=(?:${topology.join('|')})=)`)).map((part) => part.split(/=(.*)/s, 2));
}

/**
 * Returns the selector for the hosts with all these labels.
 * @param {string[][]} labels
 * @returns {string}
 */
export function selectorOfZone(labels) {
    return labels.map(([name, value]) => selectorOf(name, value)).join();
}

/**
 * Returns what the map is arranged by: the finest label of the topology, unless the view of the whole fleet chooses.
 * @param {{ by: string, group: string, label: string }} view
 * @returns {string}
 */
export function arrangement({ by, group, label }) {
    if (label) {
        return topology.at(-1) ?? '';
    }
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
 * @param {{ by: string, group: string, label: string }} view
 * @returns {Promise<?Group[]>}
 */
export async function askZones(view) {
    if (!isByZone(view)) {
        return null;
    }
    const { levels, zones, heat_bounds: heatBounds } = await ask('zones', { by: arrangement(view), group: view.group, label: view.label, behind: true, paging: true, heat: view.heat });
    if (zones.length === 0) {
        return [new Group({ group: 'no host', states: '' })];
    }
    zones.sort((one, other) => one.values.reduce((order, value, at) => order || NATURAL.compare(value, other.values[at]), 0));
    return zones.map(({ values, states, heat }) => {
        const zone = new Group({ group: values.filter(Boolean).join(' ') || (levels.length > 0 ? 'no label' : view.label), states, heat }, heatBounds);
        const labels = values.map((value, at) => [levels[at], value]);
        return Object.assign(zone, { labels, selector: selectorOfZone(labels) });
    });
}

/**
 * Offers the arrangements, if there is a topology and the map is not that of a zone.
 * @param {{ by: string, group: string, label: string }} view
 */
export function showArrangements(view) {
    const link = (by) => {
        const href = addressOf({ ...view, by, group: by === GROUPS ? view.group : '' });
        return element('a', { href, ariaCurrent: String(by === arrangement(view)) }, `by ${by === GROUPS ? 'group' : by}`);
    };
    const levels = topology.length > 0 && !view.label ? [GROUPS, ...topology] : [];
    update(
        choices,
        levels.map((by) => [[by, location].join(), () => link(by)]),
    );
}
